# Copies the manual to build/reference/pages, with links that work outside the repository.
# A link to a public header leads to the C reference, and one to a module's source to that module. A link to another file of the repository becomes its text and the path.
pages = Path.wildcard("{README,CHANGELOG,SECURITY}.md") ++ Path.wildcard("docs/**/*.md")
pictures = Path.wildcard("docs/**/*.png")
headers = Path.wildcard("include/hermod/*.{h,hpp}")

# ExDoc has no folders.
flat_name = fn
  "docs/README.md" -> "manual.md"
  file -> Path.basename(file)
end

# The source files whose documentation is on the same site
module_page = fn file ->
  cond do
    file in ["src/hermod.erl", "src/hermod_rerun.erl"] -> "`m::#{Path.basename(file, ".erl")}`"
    file =~ ~r/^lib\/.*\.ex$/ -> "`m:#{hd(Regex.run(~r/(?<=^defmodule )\S+/m, File.read!(file)))}`"
    true -> nil
  end
end

c_page = fn header ->
  "c/" <> (header |> Path.basename() |> String.replace("_", "__") |> String.replace(".", "_8")) <> ".html"
end

# In the anchor of a heading, Git hosts drop punctuation. ExDoc replaces it with a hyphen.
ex_doc_anchor = fn file, anchor ->
  Enum.find_value(Regex.scan(~r/^#+ (.*)$/m, String.downcase(File.read!(file))), anchor, fn [_, heading] ->
    if heading |> String.replace(~r/[^\w -]/u, "") |> String.replace(" ", "-") == anchor,
      do: heading |> String.replace(~r/\W+/u, "-") |> String.trim("-")
  end)
end

relink = fn page, text, target ->
  [path | anchor] = String.split(target, "#", parts: 2)
  file = if path == "", do: page, else: path |> Path.expand(Path.dirname(page)) |> Path.relative_to_cwd()

  cond do
    path =~ ~r/^[a-z]+:/ -> "[#{text}](#{target})"
    file in pages and anchor != [] -> "[#{text}](#{flat_name.(file)}##{ex_doc_anchor.(file, hd(anchor))})"
    file in pages or file in pictures -> "[#{text}](#{flat_name.(file)})"
    file in headers -> "[#{text}](#{c_page.(file)})"
    module = module_page.(file) -> "[#{text}](#{module})"
    String.contains?(text, file) or file == String.trim(text, "`") <> "/README.md" -> text
    true -> "#{text} (`#{file}` in the repository)"
  end
end

File.rm_rf!("build/reference")
Enum.each(["build/reference/pages", "build/reference/assets"], &File.mkdir_p!/1)
Enum.each(pictures, &File.cp!(&1, "build/reference/assets/" <> Path.basename(&1)))

for page <- pages do
  # The pattern also matches code, so that text in code that looks like a link stays unchanged.
  text =
    Regex.replace(~r/```.*?```|`[^`]*`|\[((?:`[^`]*`|[^\[\]`])*)\]\(([^)\s]+)\)/s, File.read!(page), fn
      # Makeup has no lexer for C++.
      "```cpp" <> code, _, "" -> "```c" <> code
      code, _, "" -> code
      _, text, target -> relink.(page, text, target)
    end)

  File.write!("build/reference/pages/" <> flat_name.(page), text)
end
