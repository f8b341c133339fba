# Writes the documentation chunk (EEP 48) of each public Erlang module, where ExDoc looks for it.
# The text comes from the EDoc comments: above -module and -spec, and below -type. The attribute -doc would need OTP 27.
for module <- [:hermod, :hermod_rerun] do
  source = "src/#{module}.erl"
  lines = source |> File.read!() |> String.split("\n")
  {:ok, forms} = :epp.parse_file(String.to_charlist(source), [])

  prose_to_markdown = fn text ->
    text
    |> String.replace(~r/`([^`'\n]+)'/, "`\\1`")
    |> String.replace(~r/\{@link ([^}]+)\}/, "`\\1`")
    |> String.replace(~r/<a href="([^"]+)">(.*?)<\/a>/s, "[\\2](\\1)")
    |> String.replace(~r/<li>(.*?)<\/li>/s, "- \\1")
    |> String.replace(~r/<\/?ul>/, "")
  end

  to_doc = fn comment_lines ->
    case Enum.map_join(comment_lines, "\n", &String.replace(&1, ~r/^%% ?(@doc )?/, "")) do
      "" ->
        :none

      "@private" <> _ ->
        :hidden

      text ->
        markdown =
          Enum.map_join(Regex.split(~r/^```$.*?^'''$/ms, text, include_captures: true), fn
            "```" <> _ = code -> String.replace_suffix(code, "'''", "```")
            prose -> prose_to_markdown.(prose)
          end)

        if markdown =~ ~r/\{@|^@/m, do: Mix.raise("#{source} has an EDoc tag that is not supported:\n#{text}")
        %{"en" => markdown}
    end
  end

  comment? = &String.starts_with?(&1, "%%")

  doc_above = fn line ->
    lines |> Enum.take(line - 1) |> Enum.reverse() |> Enum.take_while(comment?) |> Enum.reverse() |> to_doc.()
  end

  doc_below = fn line ->
    lines |> Enum.drop(line) |> Enum.drop_while(&(&1 =~ ~r/^\s/)) |> Enum.take_while(comment?) |> to_doc.()
  end

  exported = fn attribute -> for {:attribute, _, ^attribute, names} <- forms, name <- names, do: name end
  entry = fn kind, {name, arity}, line, doc -> {{kind, name, arity}, line, ["#{name}/#{arity}"], doc, %{}} end

  functions =
    for {:attribute, line, :spec, {name, _}} <- forms,
        name in exported.(:export),
        do: entry.(:function, name, line, doc_above.(line))

  types =
    for {:attribute, line, :type, {name, _, parameters}} <- forms,
        {name, length(parameters)} in exported.(:export_type),
        do: entry.(:type, {name, length(parameters)}, line, doc_below.(line))

  [line] = for {:attribute, line, :module, _} <- forms, do: line
  chunk = {:docs_v1, line, :erlang, "text/markdown", doc_above.(line), %{}, types ++ functions}
  folder = Path.join(Mix.Project.app_path(), "doc/chunks")
  File.mkdir_p!(folder)
  File.write!(Path.join(folder, "#{module}.chunk"), :erlang.term_to_binary(chunk))
end
