defmodule MyApp.Project do
  @moduledoc "Small Mix projects that the tests of the build compile in this VM, with this VM's Hermod."

  @doc "Runs the function in a new project. Each has another application name, which the function gets."
  @spec with_project(keyword(), (atom() -> any())) :: any()
  def with_project(config \\ [], function) do
    app = :"shop#{System.unique_integer([:positive])}"
    folder = Path.join(System.tmp_dir!(), "hermod build #{System.pid()} #{app}")
    File.mkdir_p!(folder)
    ExUnit.Callbacks.on_exit(fn -> File.rm_rf!(folder) end)

    write(
      Path.join(folder, "mix.exs"),
      mix_file(app, [app: app, compilers: [:hermod] ++ Mix.compilers()] ++ config)
    )

    Mix.Project.in_project(app, folder, fn _ ->
      Mix.Project.build_structure()
      Code.prepend_path(Mix.Project.compile_path())
      function.(app)
    end)
  end

  @spec mix_file(atom(), keyword()) :: String.t()
  def mix_file(name, config) do
    """
    defmodule #{Macro.camelize("#{name}")}.MixProject do
      use Mix.Project
      def project, do: #{inspect([version: "0.1.0", prune_code_paths: false] ++ config, limit: :infinity)}
    end
    """
  end

  @spec write(Path.t(), iodata()) :: :ok
  def write(file, text) do
    File.mkdir_p!(Path.dirname(file))
    File.write!(file, text)
  end

  @doc "A source file with the function `value/0`, which returns the integer expression."
  @spec native(String.t(), String.t()) :: String.t()
  def native(declarations \\ "", expression) do
    """
    #include <hermod/native.h>
    #{declarations}
    static enum hm_outcome value(struct hm_function_call *call) { hm_put_int64(call->result, #{expression}); return HM_VALUE; }
    HM_NATIVE(HM_FUNCTION(value, 0))
    """
  end

  @spec sh(String.t()) :: String.t()
  def sh(command) do
    case System.cmd("sh", ["-ec", command], stderr_to_stdout: true) do
      {text, 0} -> text
      {text, _} -> raise "#{command} failed: #{text}"
    end
  end

  @spec compile([String.t()]) :: {atom(), [Mix.Task.Compiler.Diagnostic.t()]}
  def compile(arguments \\ []),
    do: elem(ExUnit.CaptureIO.with_io(:stderr, fn -> Mix.Task.run("compile.hermod", arguments) end), 0)

  @doc "What `value/0` returns in a new worker with these options."
  @spec value(keyword()) :: term()
  def value(options) do
    ExUnit.Callbacks.start_supervised!({Hermod, [name: __MODULE__, start_timeout: 60_000] ++ options})
    {:ok, value} = Hermod.call(__MODULE__, :value, [], 60_000)
    ExUnit.Callbacks.stop_supervised!(__MODULE__)
    value
  end

  @doc "Compiles without a diagnostic, and returns what `value/0` returns then."
  @spec compiled_value(atom()) :: term()
  def compiled_value(app) do
    {_, []} = compile()
    value(otp_app: app)
  end
end
