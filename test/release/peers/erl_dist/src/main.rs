//! The peer of non_beam_peers_SUITE on erl_dist.
use erl_dist::epmd::{EpmdClient, NodeEntry};
use erl_dist::handshake::{ClientSideHandshake, HandshakeStatus, ServerSideHandshake};
use erl_dist::message::{Message, channel};
use erl_dist::node::{Creation, LocalNode, NodeName, PeerNode};
use erl_dist::term::{Atom, Pid, Term};
use smol::net::{TcpListener, TcpStream};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

async fn epmd() -> Result<EpmdClient<TcpStream>> {
    let port: u16 = std::env::var("ERL_EPMD_PORT")?.parse()?;
    Ok(EpmdClient::new(
        TcpStream::connect(("127.0.0.1", port)).await?,
    ))
}

async fn dial(node: LocalNode, cookie: &str, hub: NodeName) -> Result<(TcpStream, PeerNode)> {
    let entry = epmd().await?.get_node(hub.name()).await?.ok_or("no hub")?;
    let socket = TcpStream::connect(("127.0.0.1", entry.port)).await?;
    let mut handshake = ClientSideHandshake::new(socket, node, cookie);
    handshake.execute_send_name(entry.highest_version).await?;
    Ok(handshake.execute_rest(true).await?)
}

async fn accept(node: LocalNode, cookie: &str) -> Result<(TcpStream, PeerNode)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let entry = NodeEntry::new_hidden(node.name.name(), listener.local_addr()?.port());
    let _registration = epmd().await?.register(entry).await?;
    let mut handshake = ServerSideHandshake::new(listener.accept().await?.0, node, cookie);
    handshake.execute_recv_name().await?;
    Ok(handshake.execute_rest(HandshakeStatus::Ok).await?)
}

fn echo(own: &Pid, message: Term) -> Result<Message> {
    let Term::Tuple(tuple) = &message else {
        return Err("no tuple".into());
    };
    match tuple.elements[0].clone() {
        Term::Pid(pid) => Ok(Message::send(pid, message)),
        Term::Atom(name) => Ok(Message::reg_send(own.clone(), name, message)),
        _ => Err("no receiver".into()),
    }
}

async fn serve(name: &str, cookie: &str, hub: &str, dials: bool) -> Result<()> {
    let node = LocalNode::new(NodeName::new(name, "localhost")?, Creation::random());
    let own = Pid::new(node.name.to_string(), 1, 0, node.creation.get());
    let (socket, peer) = match dials {
        true => dial(node.clone(), cookie, hub.parse()?).await?,
        false => accept(node.clone(), cookie).await?,
    };
    let (mut sender, mut receiver) = channel(socket, node.flags & peer.flags);
    if dials {
        let hello = Message::reg_send(own.clone(), "collector".into(), Atom::from("hello").into());
        sender.send(hello).await?;
    }
    loop {
        match receiver.recv().await? {
            Message::RegSend(sent) if sent.to_name.name == "echo" => {
                sender.send(echo(&own, sent.message)?).await?
            }
            _ => sender.send(Message::Tick).await?,
        }
    }
}

fn main() -> Result<()> {
    match &std::env::args().collect::<Vec<_>>()[1..] {
        [name, cookie, hub, direction] => {
            smol::block_on(serve(name, cookie, hub, direction == "dials"))
        }
        _ => Err("usage: echo NAME COOKIE HUB dials|accepts".into()),
    }
}
