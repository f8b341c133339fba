defmodule ImagesTest do
  use ExUnit.Case
  @moduletag :capture_log

  setup_all do
    %{
      picture: Jpeg.squares([[0, 50, 100, 150], [200, 150, 100, 50]]),
      # A file of 3 MB that would keep libjpeg busy for minutes
      endless: Jpeg.progressive(5000, 5000, 50_000)
    }
  end

  describe "thumbnail/3" do
    test "has the proportions of the picture, and is never larger", %{picture: picture} do
      assert size_of_thumbnail(picture, 8) == {8, 4}
      assert size_of_thumbnail(picture, 5) == {5, 3}
      assert size_of_thumbnail(picture, 1) == {1, 1}
      assert size_of_thumbnail(picture, 200) == {32, 16}
      assert size_of_thumbnail(Jpeg.squares([[0], [0], [0]]), 12) == {4, 12}
    end

    test "shows the same picture", %{picture: picture} do
      wide = for line <- [[0, 50, 100, 150], [200, 150, 100, 50]], do: three_times(line)
      large = three_times(wide)
      assert Images.thumbnail(Jpeg.squares(large), 32) == Images.thumbnail(picture, 32)

      upside_down = Jpeg.squares(Enum.reverse(large))
      assert Images.thumbnail(upside_down, 32) != Images.thumbnail(picture, 32)
    end

    test "has in each pixel the average of what is there" do
      # Each pixel covers one and a half squares: 0 and half of 150, then the other half and 60
      expected = Images.thumbnail(Jpeg.squares([[50, 90]]), 2)
      assert Images.thumbnail(Jpeg.squares([[0, 150, 60]]), 2) == expected

      expected = Images.thumbnail(Jpeg.squares([[50], [90]]), 2)
      assert Images.thumbnail(Jpeg.squares([[0], [150], [60]]), 2) == expected
    end

    test "says what is wrong with a file", %{picture: picture} do
      assert Images.thumbnail("hello", 100) == {:error, "Not a JPEG file: starts with 0x68 0x65"}
      assert Images.thumbnail("", 100) == {:error, "Empty input file"}

      assert Images.thumbnail(Jpeg.progressive(65_000, 65_000, 1), 100) ==
               {:error, "Too large: 65000 x 65000 pixels"}

      assert_raise ArgumentError, fn -> Images.thumbnail(picture, 0) end
    end
  end

  describe "thumbnail_of_upload/3" do
    test "reads the file", %{picture: picture} do
      assert Images.thumbnail_of_upload(upload(picture), 8) == Images.thumbnail(picture, 8)
      assert Images.thumbnail_of_upload(upload(""), 8) == {:error, "Empty input file"}
    end

    test "a bad upload fails no other", %{picture: picture, endless: endless} do
      slow = upload(endless)
      task = Task.async(fn -> Images.thumbnail_of_upload(slow, 8, 4000) end)
      assert {:ok, _} = Images.thumbnail_of_upload(upload(picture), 8, 30_000)
      assert Task.await(task, :infinity) == {:error, :timeout}

      huge = upload(Jpeg.progressive(10_000, 10_000, 1000))
      assert Images.thumbnail_of_upload(huge, 8, 30_000) == {:error, :out_of_memory}
      assert {:ok, _} = Images.thumbnail_of_upload(upload(picture), 8, 30_000)
    end
  end

  test "info/1 reads the header", %{picture: picture, endless: endless} do
    assert Images.info(picture) ==
             {:ok, %{width: 32, height: 16, color: :grey, progressive: false}}

    assert {:ok, %{width: 5000, progressive: true}} = Images.info(endless)
    assert {:error, "Not a JPEG" <> _} = Images.info("hello")
  end

  test "a file that crashes the C code ends nothing but its own call", %{picture: picture} do
    good = Jpeg.with_orientation(picture, 6)
    assert Images.rough_orientation(good) == {:ok, 6}

    # The Exif table begins at byte 8. Change its offset to almost 4 GB
    broken = :binary.replace(good, <<"MM", 42::16, 8::32>>, <<"MM", 42::16, 0xFFFFFFF0::32>>)
    programs = programs()
    watch_log(programs)
    assert Images.rough_orientation(broken) == {:error, {:signal, :sigsegv}}
    assert Images.rough_orientation(good) == {:ok, 6}

    # The log line arrives a little later, because the source line has to be looked up
    assert_receive {:log, text}, 30_000
    assert text =~ ~r/^Images: the worker \(\d+\) ended: SIGSEGV in \w+ at exif\.c:\d+/
    wait_for_new(1, programs)
  end

  test "what takes longer than its time is ended", %{picture: picture, endless: endless} do
    # The timeout includes the wait for a worker, and the previous test may have stopped all of them
    assert {:ok, _} = Images.thumbnail(picture, 8, :infinity)
    programs = programs()
    assert Images.thumbnail(endless, 100, 1000) == {:error, :timeout}
    wait_for_new(1, programs)
  end

  test "four at a time; who goes away leaves no work", %{picture: picture, endless: endless} do
    programs = programs()
    [first | others] = for _ <- 1..3, do: start_endless(endless)
    wait_for_busy(3)
    assert {:ok, _} = Images.thumbnail(picture, 8)

    fourth = start_endless(endless)
    wait_for_busy(4)
    assert Images.thumbnail(picture, 8, 100) == {:error, :busy}

    Task.shutdown(first, :brutal_kill)
    assert {:ok, _} = Images.thumbnail(picture, 8, :infinity)
    Enum.each([fourth | others], &Task.shutdown(&1, :brutal_kill))
    wait_for_new(4, programs)
  end

  defp upload(content) do
    path = Path.join(System.tmp_dir!(), "upload-#{System.pid()}#{System.unique_integer()}")
    File.write!(path, content)
    on_exit(fn -> File.rm(path) end)
    %{path: path}
  end

  defp start_endless(picture), do: Task.async(fn -> Images.thumbnail(picture, 100, :infinity) end)

  defp three_times(list), do: Enum.flat_map(list, &[&1, &1, &1])

  defp size_of_thumbnail(picture, size) do
    {:ok, thumbnail} = Images.thumbnail(picture, size)
    {:ok, %{width: width, height: height}} = Images.info(thumbnail)
    {width, height}
  end

  defp programs, do: Enum.map(Hermod.info(Images).programs, & &1.os_pid)

  # Waits until `count` new workers have replaced some of these
  defp wait_for_new(count, programs) do
    wait_until(fn -> Enum.count(programs() -- programs, &is_integer/1) == count end)
  end

  defp wait_for_busy(count) do
    wait_until(fn -> Enum.count(Hermod.info(Images).programs, & &1.busy) == count end)
  end

  defp wait_until(fact) do
    unless fact.() do
      Process.sleep(10)
      wait_until(fact)
    end
  end

  # Sends errors of these workers to the test. Those of an earlier test may still be reported.
  defp watch_log(programs) do
    :ok =
      :logger.add_handler(__MODULE__, __MODULE__, %{level: :error, config: {self(), programs}})

    on_exit(fn -> :logger.remove_handler(__MODULE__) end)
  end

  def log(%{meta: %{hermod: Images, os_pid: os_pid}} = event, %{config: {test, programs}}) do
    text = :logger_formatter.format(event, %{template: [:msg]})
    if os_pid in programs, do: send(test, {:log, IO.chardata_to_string(text)})
  end

  def log(_, _), do: :ok
end
