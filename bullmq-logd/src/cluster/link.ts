import * as http2 from "node:http2";
import * as net from "node:net";
import * as tls from "node:tls";
import { certificatesOf, checkRoute, hostOf, type Settings } from "../options";

// Either mark makes a node serve the connection on its event loop, without grpcio. Proxies and
// older nodes ignore them. The same values are in logd/rpc/http2/opening.py.
const MARK_SETTING = 0xf10e;
const MARK_PROTOCOL = "logd-hpack/h2";

/** So much may be on its way here, which a distant node needs to keep the link busy. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/** Node.js refuses new streams while a session holds more unsent megabytes than this. */
const SESSION_MB = 1024;

function dial(address: string, settings: Settings): net.Socket {
  checkRoute(settings, address);
  const host = hostOf(address);
  const port = Number(address.slice(address.lastIndexOf(":") + 1));
  if (!settings.tls) return net.connect({ host, port });
  const [ca, key, cert] = certificatesOf(settings.tls).map((pem) => pem ?? undefined);
  // TLS forbids an IP address as the server's name. The certificate is checked for `host`.
  const servername = net.isIP(host) ? undefined : host;
  return tls.connect({
    host,
    port,
    servername,
    ca,
    key,
    cert,
    ALPNProtocols: ["h2", MARK_PROTOCOL],
  });
}

/** One HTTP/2 connection. It keeps the process alive only while a call is under way. */
export class Link {
  private readonly socket: net.Socket;
  private readonly session: http2.ClientHttp2Session;
  private readonly headers: http2.OutgoingHttpHeaders;
  private calls = 0;
  private isRetired = false;

  constructor(address: string, settings: Settings) {
    this.socket = dial(address, settings);
    this.session = http2.connect(`${settings.tls ? "https" : "http"}://${address}`, {
      createConnection: () => this.socket,
      maxSessionMemory: SESSION_MB,
      settings: {
        enablePush: false,
        initialWindowSize: WINDOW_BYTES,
        customSettings: { [MARK_SETTING]: 1 },
      } as http2.Settings,
    });
    this.session.on("connect", () => {
      if (!this.session.destroyed) this.session.setLocalWindowSize(WINDOW_BYTES);
    });
    // Each call hears of the failure from its own stream.
    this.session.on("error", () => {});
    this.headers = {
      ":method": "POST",
      "content-type": "application/grpc",
      te: "trailers",
      "logd-client-id": "bullmq-logd",
      authorization: settings.login,
    };
  }

  /** False after a failure, after `retire`, and after the node's GOAWAY. */
  get takesCalls(): boolean {
    return !(this.isRetired || this.session.closed || this.session.destroyed);
  }

  /** The caller owes one `release` for the stream. */
  open(path: string): http2.ClientHttp2Stream {
    const stream = this.session.request({ ":path": path, ...this.headers });
    if (!this.calls++) this.socket.ref();
    return stream;
  }

  release(stream: http2.ClientHttp2Stream): void {
    stream.close(http2.constants.NGHTTP2_CANCEL);
    if (--this.calls) return;
    this.socket.unref();
    if (this.isRetired) this.retire();
  }

  /** Closes the connection once its calls have ended, without waiting for the node. */
  retire(): void {
    this.isRetired = true;
    if (this.calls) return;
    this.session.destroy();
    this.socket.destroy();
  }
}
