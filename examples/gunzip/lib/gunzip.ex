defmodule Gunzip do
  @moduledoc """
  Reads gzip files as streams, with zlib. `mix compile` makes `gunzip/1` of `c_src/gunzip.c`.
  """
  use Hermod, otp_app: :gunzip
end
