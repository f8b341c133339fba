defmodule Hermod.Compiler.PkgConfig do
  @moduledoc false
  # The option `pkg_config:`: asks pkg-config for the flags of installed libraries.

  alias Hermod.Compiler.Flags

  @spec flags([String.t()]) :: %{cflags: [String.t()], ldflags: [String.t()]}
  def flags([]), do: %{cflags: [], ldflags: []}

  def flags(packages),
    do: %{cflags: Flags.without_old_standards(ask("--cflags", packages)), ldflags: ask("--libs", packages)}

  defp ask(question, packages) do
    [program | more] = Flags.split(System.get_env("PKG_CONFIG", "pkg-config"))

    path =
      System.find_executable(program) ||
        Mix.raise("hermod: there is no #{program} on this machine: pkg_config: in mix.exs needs it")

    case System.cmd(path, more ++ [question | packages]) do
      {text, 0} ->
        Flags.split(text)

      _ ->
        Mix.raise(
          "hermod: pkg-config does not find #{Enum.join(packages, ", ")}: install its development package, or set PKG_CONFIG_PATH"
        )
    end
  end
end
