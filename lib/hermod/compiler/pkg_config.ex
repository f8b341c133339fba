defmodule Hermod.Compiler.PkgConfig do
  @moduledoc false
  # Implements the option `pkg_config:`, which asks pkg-config for the flags of installed libraries.

  alias Hermod.Compiler
  alias Hermod.Compiler.{Flags, Tool}

  @spec library([String.t()], Compiler.t()) :: Compiler.library()
  def library([], _), do: %{cflags: [], ldflags: [], cxx?: false}

  def library(packages, build) do
    tool = Tool.find("PKG_CONFIG", "pkg-config", "install it, since mix.exs has pkg_config:")
    cflags = ask(tool, "--cflags", packages, build)
    %{cflags: Flags.without_old_standards(cflags), ldflags: ask(tool, "--libs", packages, build), cxx?: false}
  end

  defp ask(tool, question, packages, build) do
    case Tool.run(tool ++ [question, "--silence-errors" | packages],
           verbose: build.verbose,
           stderr_to_stdout: false
         ) do
      {text, 0} ->
        Flags.split(text)

      _ ->
        problems =
          for package <- packages,
              {text, status} <- [Tool.run(tool ++ [question, "--print-errors", package])],
              status != 0,
              do: {package, text}

        {missing, texts} = Enum.unzip(problems)

        Mix.raise(
          "hermod: pkg-config cannot find #{Enum.join(missing, ", ")}: install the development package, or set PKG_CONFIG_PATH\n#{texts}"
        )
    end
  end
end
