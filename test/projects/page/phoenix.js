// Stands in for phoenix.js in the test of examples/rooms, which has no network. It has what that page uses, and speaks the real protocol.
// `PHOENIX_JS=.../phoenix.mjs test/projects/page/run` uses the real library instead.
const PUSH_TIMEOUT_MS = 1000, RETRY_MS = 200

class Push {
  hooks = []
  receive(status, hook) { this.hooks.push([status, hook]); return this }
  end(status, response) { for (const [wanted, hook] of this.hooks) if (wanted === status) hook(response) }
}

export class Socket {
  onCloses = []; open = new Map(); events = new Map(); refs = 0
  constructor(url, {params}) { this.url = `${url}/websocket?${new URLSearchParams({...params, vsn: "2.0.0"})}` }
  onClose(hook) { this.onCloses.push(hook) }
  connect() {
    this.wire = new WebSocket(this.url)
    this.wire.onopen = () => this.rejoin()
    this.wire.onclose = () => {
      for (const hook of this.onCloses) hook()
      setTimeout(() => this.connect(), RETRY_MS)
    }
    this.wire.onmessage = ({data}) => {
      const [, ref, , event, payload] = JSON.parse(data), push = this.open.get(ref)
      if (event !== "phx_reply") return this.events.get(event)?.(payload)
      this.open.delete(ref)
      push?.end(payload.status, payload.response)
    }
  }
  send(event, payload, push) {
    const ref = String(++this.refs)
    if (event === "phx_join") this.joinRef = ref
    if (this.wire.readyState !== WebSocket.OPEN) return setTimeout(() => push.end("timeout"), PUSH_TIMEOUT_MS)
    this.open.set(ref, push)
    this.wire.send(JSON.stringify([this.joinRef, ref, this.topic, event, payload]))
  }
  rejoin() { if (this.wire.readyState === WebSocket.OPEN) this.send("phx_join", {}, this.joining) }
  channel(topic) {
    this.topic = topic
    return {
      on: (event, hook) => this.events.set(event, hook),
      onError: hook => this.events.set("phx_error", () => { hook(); setTimeout(() => this.rejoin(), RETRY_MS) }),
      join: () => this.joining = new Push().receive("error", () => setTimeout(() => this.rejoin(), RETRY_MS)),
      push: (event, payload) => { const push = new Push(); this.send(event, payload, push); return push },
    }
  }
}
