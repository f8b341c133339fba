# Use Hermod from the clone that contains this example, unless the clone's test runner names another build.
build = System.get_env("HERMOD_BUILD", Path.expand("../../build/gcc"))
include = Path.join(System.get_env("HERMOD_GIT", Path.expand("../..")), "include")
flags = "-I#{include} -L#{build} -lhermod -Wl,-rpath,#{build}"
{_, 0} = System.cmd("make", ["HERMOD_FLAGS=#{flags}", "serving"], into: IO.stream())

Code.require_file("nx_client.exs", __DIR__)
Code.require_file("member.exs", __DIR__)

# Nodes find each other through epmd, which Node.start does not start.
{_, 0} = System.cmd("epmd", ["-daemon"])
{:ok, _} = Node.start(:"test#{System.pid()}", :shortnames)
{:ok, _} = NxClient.start()
ExUnit.start(assert_receive_timeout: 30_000)
