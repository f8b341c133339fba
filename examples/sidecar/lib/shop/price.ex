defmodule Shop.Price do
  @moduledoc "A price in cents, and its rate of tax."
  defstruct [:net, :percent, :gross]
end
