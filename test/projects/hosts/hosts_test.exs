root? = System.cmd("id", ["-u"]) == {"0\n", 0}
ExUnit.start(assert_receive_timeout: 60_000, exclude: if(root?, do: [], else: [:root]))
Code.require_file("test/support/select_case.exs", System.fetch_env!("HERMOD_GIT"))

defmodule HostsTest do
  use ExUnit.Case

  @app "app@127.0.0.1"
  @moduletag :tmp_dir

  describe "a plug-in" do
    for plugin <- ["./plugin.so", "./plugin-with-archive.so"] do
      test "#{plugin} can be unloaded during a look-up" do
        assert run("loader", [unquote(plugin)]) == []
      end
    end

    test "has TLS in a host with its own OpenSSL", %{tmp_dir: folder} do
      [pem, ca, settings] = for file <- ~w(node.pem ca.pem dist.conf), do: ~c"#{folder}/#{file}"
      authority = :certificates.authority(~c"#{folder}", ~c"ca")
      :ok = :certificates.issue(authority, pem, [{127, 0, 0, 1}])
      :ok = :certificates.optfile(settings, pem, ca, [])
      start_peer(~c"secure", :certificates.erl_args(settings))
      env = [{"HERMOD_TLS_CERT", "#{pem}"}, {"HERMOD_TLS_CA", "#{ca}"}]

      for host <- ["host", "host-with-openssl"] do
        assert run(host, ~w(secure@127.0.0.1 cookie=secret open call close), env) ==
                 ["open ok", "call ok", "close ok"]
      end
    end
  end

  test "a static program calls" do
    assert run("host-static", ~w(#{@app} cookie=secret open call close)) == ["open ok", "call ok", "close ok"]
  end

  test "deep terms fit a small stack" do
    assert ["open ok", "deep " <> reason, "deep " <> too_deep, "call ok"] =
             run("host", ~w(#{@app} cookie=secret open deep=800 deep=100000 call))

    assert reason =~ "raised an error: [[[["
    assert too_deep =~ "too deep"
  end

  test "closed clients return the memory of their large answers" do
    host = start("host", ~w(#{@app} cookie=secret many wait))
    assert lines(host, 1) == ["many ok"]
    assert resident_pages(host) * 4096 < 100_000_000
  end

  describe "a forked child" do
    test "has none of the client's sockets, and can open its own client" do
      assert [_, "call ok", parent, child, "call " <> refusal, "open ok", "call ok", "close ok", "parent ok"] =
               run(
                 "host",
                 ~w(#{@app} cookie=secret open call descriptors fork descriptors call open call close)
               )

      for kind <- ~w(socket eventfd timerfd), do: assert(parent =~ kind and not (child =~ kind))
      assert refusal =~ "before fork"
    end

    test "does not keep its dead parent connected" do
      host = start("host", ~w(#{@app} cookie=secret open call name wait fork_and_exit wait))
      assert ["open ok", "call ok", "name " <> name] = lines(host, 3)
      node = String.to_atom(name)
      Node.monitor(node, true)
      Port.command(host, "x")
      assert_receive {:nodedown, ^node}, 30_000
    end
  end

  @tag :root
  test "a server starts before its application, forks, and changes its root", %{tmp_dir: folder} do
    write_cookie(folder)
    File.mkdir!("#{folder}/empty")

    steps =
      ~w(late@127.0.0.1 fork_and_exit open_lazy) ++ ["confine=#{folder}/empty" | ~w(call wait call close)]

    host = start("host", steps, [{"HOME", folder}])
    assert ["open_lazy ok", "confine ok", "call no connection to late@" <> _] = lines(host, 3)
    start_peer(~c"late", [])
    Port.command(host, "x")
    assert lines(host, 2) == ["call ok", "close ok"]
  end

  @tag :root
  test "different full host names give different names", %{tmp_dir: folder} do
    hosts = [
      {"mx.eu.test", ""},
      {"mx.us.test", ""},
      {"mx_eu.test", ""},
      {"mx", "mx.asia.test mx"},
      {"mx", ""}
    ]

    script = ~S(echo "$0" >/proc/sys/kernel/hostname && mount --bind "$1" /etc/hosts && shift && exec "$@")

    for peer <- [@app, "app@localhost"] do
      names =
        for {host, line} <- hosts do
          File.write!("#{folder}/hosts", "127.0.1.1 other\n127.0.1.2 #{line}\n")
          command = [host, "#{folder}/hosts", "./host", peer | ~w(cookie=secret open_lazy name)]

          assert {"open_lazy ok\nname " <> name, 0} =
                   System.cmd("unshare", ~w(-u -m -n sh -c) ++ [script | command])

          name
        end

      assert names == Enum.uniq(names)
      assert Enum.at(names, 0) =~ ~r/^remsh-hermod-client-1-(mx_eu_test@127.0.0.1|eu_test@mx)$/
    end
  end

  for {kind, mode} <- [{"set-user-ID", 0o4755}, {"set-group-ID", 0o2755}] do
    describe "a #{kind} program" do
      @describetag :root
      setup do: privileged_copies(unquote(mode))

      test "takes no cookie from its invoker", %{folder: folder} do
        write_cookie(folder)

        for env <- [[{"HERMOD_COOKIE", "secret"}], [{"HOME", folder}]] do
          assert ["open no cookie: " <> why] =
                   run_as_nobody("#{folder}/host", [@app, epmd_option(), "open"], env)

          assert why =~ "put it into the options"

          assert {why, 1} =
                   System.cmd("setpriv", as_nobody("#{folder}/server", []), env: env, stderr_to_stdout: true)

          assert why =~ "put it into the options"
        end
      end

      test "uses its options, and logs the variables that it ignores", %{folder: folder} do
        env = [{"HERMOD_DIAL_PORT", "1"}, {"HERMOD_TLS_CERT", "/none"}, {"HERMOD_FAMILY", "junk"}]
        steps = [@app, epmd_option() | ~w(cookie=secret log open call)]
        assert ["log node.privileged " <> ignored | rest] = run_as_nobody("#{folder}/host", steps, env)
        for {name, _} <- env, do: assert(ignored =~ "$#{name}")
        assert Enum.reject(rest, &String.starts_with?(&1, "log ")) == ["open ok", "call ok"]
      end

      test "starts epmd without its invoker's PATH and variables", %{folder: folder} do
        File.write!("#{folder}/epmd", "#!/bin/sh\nexit 1\n")
        File.chmod!("#{folder}/epmd", 0o755)
        port = "#{String.to_integer(System.fetch_env!("ERL_EPMD_PORT")) + 1}"

        arguments =
          ~w(--with-parent --cookie secret --epmd-port #{port} --epmd-address 127.0.0.1 gate@127.0.0.1)

        env = [{"PATH", folder}, {"HERMOD_NO_EPMD", "true"}]
        server = start(System.find_executable("setpriv"), as_nobody("#{folder}/server", arguments), env)
        output = Stream.repeatedly(fn -> hd(lines(server, 1)) end)
        assert Enum.find(output, &(&1 =~ "node.privileged")) =~ ~r/\$PATH .*\$HERMOD_NO_EPMD/
        assert Enum.find(output, &(&1 =~ ~r/is ready|cannot start/)) == "gate@127.0.0.1 is ready"

        {listener, 0} = System.cmd("ss", ["-Hltnp", "sport = :#{port}"])
        [_, epmd] = Regex.run(~r/pid=(\d+)/, listener)
        on_exit(fn -> System.cmd("kill", [epmd]) end)
        assert File.read!("/proc/#{epmd}/environ") == "PATH=/usr/local/bin:/usr/bin:/bin\0"
      end
    end
  end

  @tag :root
  test "file capabilities alone change nothing" do
    %{folder: folder} = privileged_copies(0o755)
    {_, 0} = System.cmd("setcap", ["cap_net_bind_service=ep", "#{folder}/host"])
    assert run_as_nobody("#{folder}/host", [@app, "open"], [{"HERMOD_COOKIE", "secret"}]) == ["open ok"]
  end

  # Only root and the test's user can enter the folder. The programs are static, so they need nothing else of the tree.
  defp privileged_copies(mode) do
    {folder, 0} = System.cmd("mktemp", ["-d", "/var/tmp/hermod-hosts.XXXXXX"])
    folder = String.trim(folder)
    on_exit(fn -> File.rm_rf!(folder) end)

    for program <- ["host", "server"] do
      File.cp!("#{program}-static", "#{folder}/#{program}")
      {_, 0} = System.cmd("chmod", [Integer.to_string(mode, 8), "#{folder}/#{program}"])
    end

    File.chgrp!(folder, 65_534)
    File.chmod!(folder, 0o750)
    %{folder: folder}
  end

  defp as_nobody(program, arguments),
    do: ~w(--reuid 65534 --regid 65534 --clear-groups) ++ [program | arguments]

  defp run_as_nobody(program, arguments, env),
    do: run(System.find_executable("setpriv"), as_nobody(program, arguments), env)

  defp epmd_option, do: "epmd_port=#{System.fetch_env!("ERL_EPMD_PORT")}"

  defp write_cookie(home) do
    File.write!("#{home}/.erlang.cookie", "secret")
    File.chmod!("#{home}/.erlang.cookie", 0o400)
  end

  defp start_peer(name, arguments) do
    options = %{name: name, host: ~c"127.0.0.1", longnames: true, connection: :standard_io, wait_boot: 60_000}
    {:ok, _, _} = :peer.start_link(Map.put(options, :args, [~c"-setcookie", ~c"secret" | arguments]))
  end

  describe "a node with its own main" do
    test "ends its servers in reverse order, also after an rpc and a restart" do
      {host, node} = start_node("own_main", ["restart"])
      assert :erpc.call(node, :erlang, :node, []) == node
      close(node, :journal)
      Enum.find(Stream.repeatedly(fn -> :erpc.call(node, :erlang, :whereis, [:journal]) end), &is_pid/1)
      :ok = GenServer.call({:batcher, node}, :quit)
      assert lines(host, 2) == ["closed batcher", "closed journal"]
    end

    test "ends a later session first, although an optional server has failed to start" do
      {host, node} = start_node("own_main")
      for request <- [:open_session, :quit], do: :ok = GenServer.call({:batcher, node}, request)
      assert lines(host, 3) == ["closed session", "closed batcher", "closed journal"]
    end

    test "ends a session first, although an older server has exited before it started" do
      {host, node} = start_node("own_main")
      close(node, :journal)
      for request <- [:open_session, :quit], do: :ok = GenServer.call({:batcher, node}, request)
      assert lines(host, 2) == ["closed session", "closed batcher"]
    end

    test "aborts with a message if a handler stops the node" do
      {host, node} = start_node("own_main")
      catch_exit(GenServer.call({:batcher, node}, :stop_in_handler, :infinity))
      assert ["closed journal", message] = lines(host, 2)
      assert message =~ ~r/server.misuse .*batcher calls hm_node_stop/
      assert_receive {^host, {:exit_status, 134}}
    end

    test "lets its own AddressSanitizer see a dead process" do
      {host, node} = start_node("own_main-asan")
      :ok = GenServer.call({:journal, node}, :remember)
      close(node, :journal)
      :ok = GenServer.call({:batcher, node}, :reopen)
      catch_exit(GenServer.call({:batcher, node}, :use_remembered, :infinity))
      assert Enum.join(lines(host, 2)) =~ "heap-use-after-free"
    end

    test "returns its own freed blocks to the system after a large message" do
      {host, node} = start_node("own_main")
      {:ok, _} = GenServer.call({:journal, node}, {:echo, :binary.copy("x", 8_000_000)}, :infinity)
      :ok = GenServer.call({:journal, node}, :fill_large, :infinity)
      :ok = GenServer.call({:journal, node}, :free_earlier, :infinity)
      assert resident_pages(host) * 4096 < 80_000_000
      :ok = GenServer.call({:journal, node}, :quit)
    end

    test "returns the heap that it had filled before a large message" do
      {host, node} = start_node("own_main")
      large = {:keep, :binary.copy("x", 2_000_000)}

      for request <- [large, large, :fill_small, large, :free_all],
          do: :ok = GenServer.call({:journal, node}, request, :infinity)

      assert resident_pages(host) * 4096 < 80_000_000
      :ok = GenServer.call({:journal, node}, :quit)
    end

    # mlockall(MCL_CURRENT) fails if the address space is above the limit on locked memory.
    test "keeps no more address space than a large message needed" do
      {host, node} = start_node("own_main")
      :ok = GenServer.call({:journal, node}, {:keep, ""}, :infinity)
      before = mapped_bytes(host)
      :ok = GenServer.call({:journal, node}, {:keep, :binary.copy("x", 2_000_000)}, :infinity)
      assert mapped_bytes(host) - before < 3_500_000
      :ok = GenServer.call({:journal, node}, :quit)
    end

    test "uses its memory again for messages of mixed sizes" do
      {host, node} = start_node("own_main")
      requests = for n <- 1..40, do: {:keep, :binary.copy("x", 100_000 + :erlang.phash2(n, 2_900_000))}

      [first, second] =
        for _ <- 1..2 do
          for request <- requests, do: :ok = GenServer.call({:journal, node}, request, :infinity)
          page_faults(host)
        end

      assert (second - first) * 4096 < 1_000_000
      :ok = GenServer.call({:journal, node}, :quit)
    end

    test "echoes concurrent messages of many sizes unchanged" do
      {host, node} = start_node("own_main")

      echo = fn number ->
        bytes = :binary.copy(<<number::32>>, 16_000 + :erlang.phash2(number, 200_000))
        GenServer.call({:journal, node}, {:echo, bytes}, :infinity) == {:ok, bytes}
      end

      results = Task.async_stream(1..200, echo, max_concurrency: 8, timeout: :infinity)
      assert Enum.uniq(results) == [ok: true]
      :ok = GenServer.call({:journal, node}, :quit)
      assert_receive {^host, {:exit_status, 0}}
    end

    # Each size needs a new process, because a larger message would hide the fault.
    for {way, size} <- [keep: 70_000, keep: 135_000, echo: 500_000] do
      test "uses its memory again for #{way} with #{size} bytes" do
        {host, node} = start_node("own_main")
        request = {unquote(way), :binary.copy("x", unquote(size))}

        [first, second] =
          for _ <- 1..2 do
            for _ <- 1..20, do: GenServer.call({:journal, node}, request, :infinity)
            page_faults(host)
          end

        assert (second - first) * 4096 < 5 * unquote(size)
        :ok = GenServer.call({:journal, node}, :quit)
      end
    end
  end

  defp start_node(program, arguments \\ []) do
    name = "own#{System.unique_integer([:positive])}@127.0.0.1"
    options = [:binary, :stderr_to_stdout, :exit_status, line: 2000, args: [name | arguments]]
    host = Port.open({:spawn_executable, Path.expand(program)}, options)
    assert lines(host, 1) == ["ready"]
    {host, String.to_atom(name)}
  end

  defp close(node, server) do
    monitor = Process.monitor({server, node})
    :ok = GenServer.call({server, node}, :close)
    assert_receive {:DOWN, ^monitor, _, _, :normal}
  end

  defp page_faults(host), do: stat_field(host, 9)
  defp mapped_bytes(host), do: stat_field(host, 22)
  defp resident_pages(host), do: stat_field(host, 23)

  defp stat_field(host, index) do
    {:os_pid, os_pid} = Port.info(host, :os_pid)
    "/proc/#{os_pid}/stat" |> File.read!() |> String.split() |> Enum.at(index) |> String.to_integer()
  end

  defp run(program, arguments, env \\ []) do
    assert {output, 0} = System.cmd(Path.expand(program), arguments, env: env, stderr_to_stdout: true)
    String.split(output, "\n", trim: true)
  end

  defp start(program, arguments, env \\ []) do
    env = for {name, value} <- env, do: {~c"#{name}", ~c"#{value}"}
    options = [:binary, :stderr_to_stdout, line: 2000, args: arguments, env: env]
    Port.open({:spawn_executable, Path.expand(program)}, options)
  end

  defp lines(port, count) do
    for _ <- 1..count do
      assert_receive {^port, {:data, {:eol, line}}}
      line
    end
  end
end
