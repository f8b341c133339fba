defmodule Jpeg do
  @moduledoc """
  Generates JPEG files for the tests, without a library.

  A picture consists of grey squares of 8 x 8 pixels. Each square needs only one number, so the encoder is
  minimal: in both Huffman tables, all codes have the same length.
  """
  import Bitwise

  @doc "Returns a picture with these rows of squares, from 0 for black to 255 for white."
  def squares(lines) do
    levels = List.flatten(lines)
    steps = Enum.zip_with(levels, [128 | levels], &-/2)

    file(0xC0, length(hd(lines)) * 8, length(lines) * 8, [
      huffman(0, 4, Enum.to_list(0..8)),
      huffman(1, 1, [0]),
      scan(0, 63, for(step <- steps, into: <<>>, do: square(step)))
    ])
  end

  @doc "Adds Exif data with an orientation to a picture, as a camera does."
  def with_orientation(<<0xFFD8::16, rest::binary>>, orientation) do
    tiff = <<"MM", 42::16, 8::32, 1::16, 0x0112::16, 3::16, 1::32, orientation::16, 0::16, 0::32>>
    <<0xFFD8::16, segment(0xE1, "Exif\0\0" <> tiff)::binary, rest::binary>>
  end

  @doc """
  Returns a grey progressive picture with the given number of scans. Only the first scan changes anything.

  Each scan is only a few bytes long, but libjpeg goes through all squares for it.
  """
  def progressive(width, height, steps) do
    count = div(width + 7, 8) * div(height + 7, 8)

    # In the first scan, the bit 0 means "as bright as the previous square". In the other scans, that bit and the 14
    # bits after it mean "no details in the next 16384 squares".
    first = <<0::size(count)>>
    next = <<0::size(div(count + 16_383, 16_384) * 15)>>

    file(0xC2, width, height, [
      huffman(0, 1, [0]),
      huffman(1, 1, [0xE0]),
      scan(0, 0, first),
      List.duplicate(scan(1, 63, next), steps - 1)
    ])
  end

  defp file(kind, width, height, parts) do
    IO.iodata_to_binary([
      <<0xFFD8::16>>,
      segment(0xDB, <<0, :binary.copy(<<8>>, 64)::binary>>),
      segment(kind, <<8, height::16, width::16, 1, 1, 0x11, 0>>),
      parts,
      <<0xFFD9::16>>
    ])
  end

  defp segment(marker, content), do: <<0xFF, marker, byte_size(content) + 2::16, content::binary>>

  # Codes of `bits` bits for these values: 0, 1, 2...
  defp huffman(class, bits, values) do
    counts =
      for length <- 1..16, into: <<>>, do: <<if(length == bits, do: length(values), else: 0)>>

    segment(0xC4, <<class::4, 0::4, counts::binary, :binary.list_to_bin(values)::binary>>)
  end

  # The coefficients from `first` to `last`. The last byte is filled with ones, and FF 00 stands for FF.
  defp scan(first, last, bits) do
    ones = rem(8 - rem(bit_size(bits), 8), 8)
    data = <<bits::bitstring, (1 <<< ones) - 1::size(ones)>>

    [
      segment(0xDA, <<1, 1, 0, first, last, 0>>),
      :binary.replace(data, <<0xFF>>, <<0xFF, 0>>, [:global])
    ]
  end

  # Encodes the change in brightness from the previous square: the bit count, the bits, then "no details".
  defp square(step) do
    size = Enum.find(0..8, &(abs(step) < 1 <<< &1))
    value = if step < 0, do: step + (1 <<< size) - 1, else: step
    <<size::4, value::size(size), 0::1>>
  end
end
