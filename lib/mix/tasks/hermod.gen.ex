defmodule Mix.Tasks.Hermod.Gen do
  @shortdoc "Writes a first C or C++ file, its module and its test"

  @moduledoc """
  Writes a first native source file, the module that gets its functions, and a test.

      mix hermod.gen Native          # c_src/native.c and MyApp.Native
      mix hermod.gen Native --cpp    # c_src/native.cpp
      mix hermod.gen Pdf --library   # c_src/pdf/pdf.c, as a library of its own

  The argument is the module's name, with or without the application's prefix. If one of the three files
  exists, the task writes none. It prints what to add to `mix.exs` and to the children of your supervisor.
  """
  use Mix.Task

  @usage "expected one name, as in: mix hermod.gen Native [--cpp] [--library]"

  @impl true
  def run(arguments) do
    case OptionParser.parse!(arguments, strict: [cpp: :boolean, library: :boolean]) do
      {options, [name]} -> generate(application(), name, options)
      _ -> Mix.raise(@usage)
    end
  end

  defp application do
    Mix.Project.config()[:app] ||
      Mix.raise("run mix hermod.gen in the folder of an application, not in that of an umbrella")
  end

  defp generate(app, name, options) do
    unless name =~ ~r"\A[A-Za-z]\w*([./][A-Za-z]\w*)*\z", do: Mix.raise(@usage)
    prefix = Macro.camelize(Atom.to_string(app)) <> "."
    own = name |> String.split([".", "/"]) |> Enum.map_join(".", &Macro.camelize/1)
    own = String.replace_prefix(own, prefix, "")
    module = prefix <> own
    base = own |> Macro.underscore() |> String.replace("/", "_")
    language = if options[:cpp], do: :cpp, else: :c
    library = if options[:library], do: String.to_atom(base)
    folder = Path.join("c_src", "#{library}")

    # A library's sources are linked into one file, so a second module's function needs a different name
    function = if Path.wildcard("#{folder}/**/*.{c,cc,cpp,cxx}") == [], do: "add", else: "#{base}_add"

    files = [
      {"#{folder}/#{base}.#{language}", source(language, module, function)},
      {"lib/#{Macro.underscore(module)}.ex", module(module, app, library, folder)},
      {"test/#{Macro.underscore(module)}_test.exs", test(module, function)}
    ]

    for {path, _} <- files, File.exists?(path), do: Mix.raise("#{path} exists, so nothing was written")
    for {path, text} <- files, do: Mix.Generator.create_file(path, text)
    Mix.shell().info(next_steps(module, library))
  end

  defp source(:c, module, function) do
    """
    #include <hermod/native.h>

    /* #{module}.#{function}(1, 2) */
    HM_DEF(int64, #{function}, (int, a), (int, b)) {
        return (int64_t)a + b;
    }
    """
  end

  defp source(:cpp, module, function) do
    """
    #include <hermod/native.hpp>

    // #{module}.#{function}(1, 2)
    int64_t #{function}(int a, int b) {
        return int64_t{a} + b;
    }
    HM_EXPORT(#{function})
    """
  end

  defp module(module, app, library, folder) do
    """
    defmodule #{module} do
      @moduledoc "The typed functions in `#{folder}/`."
      use Hermod, otp_app: #{inspect(app)}#{if library, do: ", library: #{inspect(library)}"}
    end
    """
  end

  defp test(module, function) do
    """
    defmodule #{module}Test do
      use ExUnit.Case

      setup do
        # Not needed once the module is a child of the application's supervisor
        unless Process.whereis(#{module}), do: start_supervised!(#{module})
        :ok
      end

      test "adds two numbers" do
        assert #{module}.#{function}(1, 2) == 3
      end
    end
    """
  end

  defp next_steps(module, library) do
    compiler = """

    Add this to project/0 in mix.exs:

        compilers: [:hermod] ++ Mix.compilers(),
    """

    listing = """

    List the library in project/0 of mix.exs:

        hermod: [libraries: [#{inspect(library)}]],
    """

    """
    #{if :hermod not in List.wrap(Mix.Project.config()[:compilers]), do: compiler}#{if library, do: listing}
    Add the module to the children of your supervisor:

        children = [#{module}]

    Then run mix test.
    """
  end
end
