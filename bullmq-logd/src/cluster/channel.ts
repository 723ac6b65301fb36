import { isIP } from "node:net";
import { join } from "node:path";
import { checkServerIdentity } from "node:tls";
import * as grpc from "@grpc/grpc-js";
import * as loader from "@grpc/proto-loader";
import { Code, LogdError } from "../errors";
import { certificatesOf, checkRoute, hostOf, type Settings } from "../options";
import type { Calls, Streams, WireError } from "./messages";

let definitions: loader.PackageDefinition | undefined;

function definitionOf(name: string) {
  // The build copies the repository's files there.
  definitions ??= loader.loadSync(
    ["log", "admin", "queue"].map((file) => `logd/v1/${file}.proto`),
    { includeDirs: [join(__dirname, "..", "proto")], longs: Number, defaults: true },
  );
  return definitions[`logd.v1.${name}`];
}

function methodOf(name: string) {
  const [service, method] = name.split(".") as [string, string];
  const methods = definitionOf(service) as loader.ServiceDefinition;
  return methods[method] as loader.MethodDefinition<object, object>;
}

export function errorOf({ code, message, hint, retriable }: WireError): LogdError {
  return new LogdError(code, message, hint, retriable);
}

/** A call that is under way. `cancel` makes it fail with the given error. */
export interface Call<T> {
  result: Promise<T>;
  cancel(error: LogdError): void;
}

/** A stream in both directions. Its result is the error that has ended it. */
export interface Stream extends Call<LogdError> {
  write(request: object): void;
}

/** The connection to one node. */
export class Channel {
  private client?: grpc.Client;
  private readonly calls = new Set<Call<unknown>>();

  constructor(
    readonly address: string,
    private readonly settings: Settings,
  ) {}

  call<M extends keyof Calls>(name: M, request: object): Call<Calls[M]> {
    const { path, requestSerialize, responseDeserialize } = methodOf(name);
    const client = this.connect();
    let cancel!: Call<unknown>["cancel"];
    const result = new Promise<Calls[M]>((resolve, reject) => {
      const call = client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        this.metadata(),
        (error, response) =>
          error ? reject(this.translate(error, name, client)) : resolve(response as Calls[M]),
      );
      cancel = (error) => {
        reject(error);
        call.cancel();
      };
    });
    return this.track({ result, cancel });
  }

  stream<M extends keyof Streams>(name: M, receive: (response: Streams[M]) => void): Stream {
    const { path, requestSerialize, responseDeserialize } = methodOf(name);
    const client = this.connect();
    const call = client.makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      this.metadata(),
    );
    let cancel!: Stream["cancel"];
    const result = new Promise<LogdError>((resolve) => {
      cancel = (error) => {
        resolve(error);
        call.removeAllListeners("data").removeAllListeners("end").cancel();
      };
    });
    call.on("data", receive);
    call.on("error", (error: grpc.ServiceError) => cancel(this.translate(error, name, client)));
    call.on("end", () => cancel(this.broken(`${name} has ended`, client)));
    return this.track({ result, cancel, write: (request: object) => void call.write(request) });
  }

  /** A retriable error. The next call connects anew, and reads renewed certificates. */
  broken(why: string, client = this.client): LogdError {
    if (client === this.client) {
      this.client?.close();
      this.client = undefined;
    }
    const hint = "check LOGD_BOOTSTRAP, and that both sides or neither use TLS";
    return new LogdError(Code.Network, `no answer from ${this.address}: ${why}`, hint, true);
  }

  close(error: LogdError): void {
    for (const call of this.calls) call.cancel(error);
    this.client?.close();
  }

  private track<C extends Call<unknown>>(call: C): C {
    const forget = () => this.calls.delete(call);
    this.calls.add(call);
    call.result.then(forget, forget);
    return call;
  }

  private metadata(): grpc.Metadata {
    const metadata = new grpc.Metadata();
    metadata.set("logd-client-id", "bullmq-logd");
    if (this.settings.login) metadata.set("authorization", this.settings.login);
    return metadata;
  }

  private connect(): grpc.Client {
    if (this.client) return this.client;
    checkRoute(this.settings, this.address);
    const { tls } = this.settings;
    const host = hostOf(this.address);
    let credentials = grpc.credentials.createInsecure();
    if (tls) {
      const [ca, key, cert] = certificatesOf(tls);
      credentials = grpc.credentials.createSsl(ca, key, cert, {
        checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
      });
    }
    this.client = new grpc.Client(`dns:${this.address}`, credentials, {
      "grpc.max_receive_message_length": -1,
      "grpc-node.max_session_memory": 1024,
      "grpc.use_local_subchannel_pool": 1,
      "grpc.enable_channelz": 0,
      "grpc.enable_retries": 0,
      "grpc.enable_http_proxy": 0,
      "grpc.service_config_disable_resolution": 1,
      // TLS forbids an IP address as the server's name. The certificate is checked for `host`.
      ...(tls && isIP(host) ? { "grpc.ssl_target_name_override": "logd.invalid" } : {}),
    });
    return this.client;
  }

  private translate(error: grpc.ServiceError, name: string, client: grpc.Client): LogdError {
    const [trailer] = error.metadata?.get("logd-error-bin") ?? [];
    if (trailer instanceof Buffer) {
      const type = definitionOf("Error") as loader.MessageTypeDefinition<object, WireError>;
      return errorOf(type.deserialize(trailer));
    }
    // BullMQ hides errors that contain this code, and waits 15 s after each.
    const details = `${error.details}`.replaceAll("ECONNREFUSED", "refused by");
    if (error.code === grpc.status.UNIMPLEMENTED) {
      const hint = "name a node's gRPC port, and upgrade every node";
      return new LogdError(Code.Unsupported, `${this.address} does not serve ${name}`, hint);
    }
    if (error.code === grpc.status.CANCELLED) {
      return new LogdError(Code.Network, `${name} at ${this.address} was cancelled`, "", true);
    }
    return this.broken(details, client);
  }
}
