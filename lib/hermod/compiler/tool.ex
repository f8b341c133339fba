defmodule Hermod.Compiler.Tool do
  @moduledoc false
  # Finds and runs the programs of a build.

  alias Hermod.Compiler.Flags

  @doc "Returns the compiler of a language, with any arguments from `CC` or `CXX`."
  @spec compiler(:c | :cxx) :: [String.t()]
  def compiler(language) do
    {variable, default} = if language == :c, do: {"CC", "cc"}, else: {"CXX", "c++"}
    find(variable, default, "install gcc (or clang), or name another compiler with CC and CXX")
  end

  @doc "Returns the command in an environment variable, or the default. Raises with the advice if there is no such program."
  @spec find(String.t(), String.t(), String.t()) :: [String.t()]
  def find(variable, default, advice) do
    [program | arguments] = with [] <- Flags.variable(variable), do: [default]

    path =
      System.find_executable(program) ||
        Mix.raise("hermod: #{program} was not found: #{advice}")

    [Path.expand(path) | arguments]
  end

  @doc "Returns the output and the exit status. The options are `verbose:` and those of `System.cmd/3`."
  @spec run([String.t()], keyword()) :: {String.t(), non_neg_integer()}
  def run([program | arguments] = command, options \\ []) do
    {verbose, options} = Keyword.pop(options, :verbose)
    if verbose, do: Mix.shell().info(Flags.join(command))
    {env, options} = Keyword.pop(options, :env, [])

    System.cmd(
      program,
      arguments,
      Keyword.merge([stderr_to_stdout: true, env: [{"LC_ALL", "C.UTF-8"} | env]], options)
    )
  end

  @doc "Returns the output of a program that only inspects files, or an empty string if the program is not installed."
  @spec inspect_with(String.t(), [String.t()]) :: String.t()
  def inspect_with(program, arguments) do
    if System.find_executable(program), do: elem(run([program | arguments]), 0), else: ""
  end
end
