defmodule MyApp.GeneratedTest do
  # Tests the specs and the documentation that `use Hermod` generates
  use ExUnit.Case
  import ExUnit.CaptureIO

  @moduletag :tmp_dir

  # Compiles a module for a file with these signatures. It must not warn.
  defp compile(%{tmp_dir: folder}, signatures, body \\ "") do
    file = Path.join(folder, "native.so")
    File.write!(file, Enum.map(signatures, &"\x7Fhermod1 #{&1}\0"))
    before = Code.compiler_options(docs: true, debug_info: true)
    on_exit(fn -> Code.compiler_options(before) end)
    name = "MyApp.Specified#{System.unique_integer([:positive])}"
    code = "defmodule #{name} do\n use Hermod, load: #{inspect(file)}\n #{body}\n end"
    assert {[compiled], ""} = with_io(:stderr, fn -> Code.compile_string(code) end)
    compiled
  end

  defp one_line(quoted), do: quoted |> Macro.to_string() |> String.replace(~r/\s+/, " ")

  defp specs(beam) do
    {:ok, specs} = Code.Typespec.fetch_specs(beam)
    {:ok, types} = Code.Typespec.fetch_types(beam)

    for({{name, _}, [spec]} <- specs, do: one_line(Code.Typespec.spec_to_quoted(name, spec))) ++
      for {:type, type} <- types, do: one_line(Code.Typespec.type_to_quoted(type))
  end

  test "specs say what C reads and what it writes", context do
    {module, beam} =
      compile(context, [
        ~S|ENUM(code, "locked", "utf-8")|,
        ~S|FAIL("encrypted")|,
        "FAIL_ENUM(code)",
        "PACKED(samples, double)",
        "CALLBACK(visit, void, (double, x), (hm_iodata, text))",
        "DEF_OK(hm_iodata, a, (hm_iodata, x))",
        "DEF(list_or_binary(uint8), b, (list_or_binary(uint8), x))",
        "DEF(packed(int8), c, (optional(function(double, int)), f), (source(int), s))"
      ])

    expected = [
      ~S/code() :: :locked | :"utf-8"/,
      ~S/error_reason() :: :encrypted | :locked | :"utf-8"/,
      "samples() :: binary()",
      "visit() :: (float(), binary() -> term())",
      "a(x :: iodata()) :: {:ok, binary()} | {:error, error_reason() | String.t()}",
      "b(x :: [0..255] | binary()) :: [0..255]",
      "c(f :: (integer() -> number()) | nil, s :: Enumerable.t()) :: binary()"
    ]

    assert expected -- specs(beam) == []
    assert module.__hermod_atoms__() == [:encrypted, :locked, :"utf-8"]
  end

  test "a def without a body documents the generated function", context do
    {module, beam} =
      compile(context, ["DEF(int, add, (int, a), (int, b))", "DEF(term, info)"], ~S"""
      @doc "Adds."
      def add(left, right \\ 1)

      @spec info :: map()
      def info
      """)

    {:ok, {_, [{_, chunk}]}} = :beam_lib.chunks(beam, [~c"Docs"])
    {:docs_v1, _, _, _, _, _, docs} = :erlang.binary_to_term(chunk)
    assert {_, _, ["add(left, " <> _], %{"en" => "Adds."}, _} = List.keyfind(docs, {:function, :add, 2}, 0)
    assert ["add(a :: integer(), b :: integer()) :: integer()", "info() :: map()"] -- specs(beam) == []

    for arguments <- [[1], [1, 2], [1, 2, [timeout: 5]]] do
      assert %{reason: :not_started, arity: 2} = catch_error(apply(module, :add, arguments))
    end
  end

  test "the result of a void callback stays in the VM", context do
    {_, beam} = compile(context, ["CALLBACK(visit, void)", "DEF(int, walk, (optional(visit), f))"])
    {:ok, {_, imports: imports}} = :beam_lib.chunks(beam, [:imports])
    assert {:hermod_callbacks, :void_callback, 1} in imports
  end

  test "a type in the wrong place is an error" do
    for {signature, expected} <- [
          {"PACKED(names, string)", "HM_PACKED takes double, float or an integer type, not string"},
          {"FAIL_ENUM(int)", "HM_FAIL_ENUM needs a type of HM_ENUM"},
          {"DEF(items, f)", "can only be a whole argument"},
          {"KEYWORDS(options, (optional(items), from))", "can only be a whole argument"},
          {"DEF(int, f, (list(function(void)), all))", "can only be a whole argument"},
          {"DEF(int, f, (list(function(int)), all))", "can only be a whole argument"}
        ] do
      assert {:error, message} = :hermod_signature.check(["SOURCE(items, int)", signature])
      assert message =~ expected
    end
  end
end
