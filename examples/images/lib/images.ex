defmodule Images do
  @moduledoc """
  Makes thumbnails of JPEG files. libjpeg runs in four sandboxed workers outside this VM.

  The C code is in `c_src/`. If the picture is invalid, the error is a string. If the worker fails, the error is
  a `t:Hermod.reason/0`, such as `{:signal, :sigsegv}` or `:timeout`.
  """
  use Hermod, otp_app: :images, size: 4, sandbox: [optional: Mix.env() != :prod]

  @type reason :: String.t() | Hermod.reason()

  @doc """
  Returns a thumbnail whose longer side has at most `size` pixels.

  The work is stopped after `timeout` milliseconds.

      {:ok, small} = Images.thumbnail(File.read!("holiday.jpg"), 200)
  """
  @spec thumbnail(binary(), 1..2000, timeout()) :: {:ok, binary()} | {:error, reason()}
  def thumbnail(jpeg, size, timeout \\ 5000), do: ask(:thumbnail, [jpeg, size], timeout)

  @doc """
  Returns a thumbnail of an uploaded file, such as a `Plug.Upload`.

  The upload gets a fresh worker, which can read no other upload.
  """
  @spec thumbnail_of_upload(%{:path => String.t(), any() => any()}, 1..2000, timeout()) ::
          {:ok, binary()} | {:error, reason()}
  def thumbnail_of_upload(%{path: path}, size, timeout \\ 5000) do
    Hermod.isolate(Images, [read: [path], timeout: timeout, memory_limit: 150_000_000], fn ->
      ask(:thumbnail_of_file, [path, size], timeout)
    end)
  rescue
    # The upload got no worker, for example because too many others are waiting
    error in Hermod.Error -> {:error, error.reason}
  end

  @doc """
  Returns the information in the file's header.

      iex> Images.info(File.read!("holiday.jpg"))
      {:ok, %{width: 4032, height: 3024, color: :ycbcr, progressive: false}}
  """
  @spec info(binary()) :: {:ok, map()} | {:error, reason()}
  def info(jpeg), do: ask(:info, [jpeg])

  @doc """
  Returns the Exif orientation, from 1 (upright) to 8.

  The C code has a deliberate bug, to show what happens on a crash. It trusts an offset in the file, so some
  files crash the worker.
  """
  @spec rough_orientation(binary()) :: {:ok, 1..8} | {:error, reason()}
  def rough_orientation(jpeg), do: ask(:rough_orientation, [jpeg])

  # The C functions return {:ok, _} or {:error, text} themselves
  defp ask(function, arguments, timeout \\ 5000) do
    with {:ok, answer} <- call(function, arguments, timeout), do: answer
  end
end
