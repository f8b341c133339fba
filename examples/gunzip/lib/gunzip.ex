defmodule Gunzip do
  @moduledoc """
  Reads gzip files as streams, using zlib. `mix compile` generates `gunzip/1`, which takes a path,
  and `inflate/1`, which takes a stream of binaries.
  """
  use Hermod, otp_app: :gunzip
end
