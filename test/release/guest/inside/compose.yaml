# Additions to packaging/compose.yaml. The guest's own Elixir replaces the official image, and health checks allow for emulation.
services:
  node1:
    volumes: ["/usr:/usr:ro"]
    environment: {LANG: C.UTF-8, HOME: /, ERL_FLAGS: +sbwt none +sbwtdcpu none +sbwtdio none}
  node2:
    healthcheck: {timeout: 60s}
