# Runs iex in one container and Hermod in another. The nodes connect automatically:
#
#     docker compose -f packaging/compose.yaml up -d
#     docker attach multinode-node1-1             # iex; `:erlang.nodes' shows the Hermod node. Ctrl-P Ctrl-Q detaches
#
# With docker-compose 1, the container is called multinode_node1_1.
# To run your own application, mount its folder in node1 and use `iex ... -S mix'.
services:
  node1:
    image: ${ELIXIR_IMAGE:-docker.io/library/elixir:1.18}
    command: sh -c 'exec iex --name "multinode@$$(hostname -i)" --cookie monster'
    stdin_open: true
    tty: true
  node2:
    build:
      context: ..
      dockerfile: packaging/Dockerfile
    image: hermod
    environment:
      HERMOD_NAME: multinode
      HERMOD_COOKIE: monster
      # Connect to every address of the service node1
      HERMOD_DISCOVER: dns:node1,basename=multinode
