defmodule Gunzip do
  @moduledoc """
  Reads gzip files as streams, using zlib. `mix compile` generates `gunzip/1` from `c_src/gunzip.c`.
  """
  use Hermod, otp_app: :gunzip
end
