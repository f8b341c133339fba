defmodule Hermod.Reference.ErlangPage do
  @moduledoc false
  # Renames the page of the Erlang module. On a disk that ignores case, hermod.html would replace Hermod.html.

  @id "hermod-erlang"

  @spec docs_from_dir([Path.t()], map()) :: {[map()], [map()]}
  def docs_from_dir(folders, config) do
    {pages, filtered} = ExDoc.Retriever.docs_from_dir(folders, config)
    {Enum.map(pages, &if(&1.module == :hermod, do: %{&1 | id: @id}, else: &1)), filtered}
  end

  # ExDoc derives a link from the module's name, whatever its page is called.
  @spec relink(Path.t()) :: :ok
  def relink(folder) do
    if not File.exists?("#{folder}/#{@id}.html"), do: Mix.raise("ExDoc has not written #{@id}.html")

    Enum.each(Path.wildcard("#{folder}/*.html"), fn page ->
      File.write!(page, String.replace(File.read!(page), ~s(href="hermod.html), ~s(href="#{@id}.html)))
    end)
  end
end
