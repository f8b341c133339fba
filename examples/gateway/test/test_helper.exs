# Nodes find each other through epmd, which Node.start does not start.
{_, 0} = System.cmd("epmd", ["-daemon"])

# Use Hermod from the clone that contains this example, unless the clone's test runner names another build.
build = System.get_env("HERMOD_BUILD", Path.expand("../../build/gcc"))
include = Path.join(System.get_env("HERMOD_GIT", Path.expand("../..")), "include")
flags = "HERMOD_FLAGS=-I#{include} -L#{build} -lhermod -levent_core -Wl,-rpath,#{build}"
{_, 0} = System.cmd("make", [flags, "gateway", "simulator", "unit_test"], into: IO.stream())

{:ok, _} = Node.start(:"test#{System.pid()}", :shortnames)
{:ok, _} = :pg.start(:scales)
ExUnit.start(assert_receive_timeout: 30_000)
