import Config

config :my_app, MyApp.Nif, sandbox: true, start_timeout: 60_000
import_config "#{config_env()}.exs"
