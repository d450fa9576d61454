// @ts-check
// Runs one S3 operation with the SDK for Node.js. The type s3Request in s3sdk_test.go describes the event and the
// result.
import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import * as sdk from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const MIB = 1 << 20;
const clients = new Map();

function connect({ Endpoint, KeyID, Secret, Op }) {
  // By default, a presigned upload would have the checksum of an empty body.
  const requestChecksumCalculation = Op === "Presigned" ? "WHEN_REQUIRED" : "WHEN_SUPPORTED";
  const credentials = { accessKeyId: KeyID, secretAccessKey: Secret };
  const config = { endpoint: Endpoint, credentials, forcePathStyle: true, maxAttempts: 1, requestChecksumCalculation };
  const id = JSON.stringify(config);
  if (!clients.has(id)) clients.set(id, new sdk.S3(config));
  return clients.get(id);
}

const digest = (data) => createHash("sha256").update(data).digest("hex");

// The SDK has no parallel download, so programs request the ranges themselves.
async function download(s3, params) {
  const { ContentLength, ETag } = await s3.send(new sdk.HeadObjectCommand(params));
  const parts = Array.from({ length: Math.ceil(ContentLength / MIB) }, async (_, i) => {
    const Range = `bytes=${i * MIB}-${(i + 1) * MIB - 1}`;
    return (await s3.send(new sdk.GetObjectCommand({ ...params, Range, IfMatch: ETag }))).Body.transformToByteArray();
  });
  return { Body: digest(Buffer.concat(await Promise.all(parts))) };
}

async function presigned(s3, params, body) {
  const url = await getSignedUrl(s3, body ? new sdk.PutObjectCommand(params) : new sdk.GetObjectCommand(params));
  const response = await fetch(url, { method: body ? "PUT" : "GET", body });
  const Body = digest(Buffer.from(await response.arrayBuffer()));
  if (!response.ok) return { Status: response.status };
  return { Body, ETag: response.headers.get("ETag"), ContentType: response.headers.get("Content-Type") };
}

async function run(s3, op, params, body) {
  if (op === "Download") return download(s3, params);
  if (op === "Presigned") return presigned(s3, params, body);
  if (op === "Upload") {
    await new Upload({ client: s3, params: { ...params, Body: body } }).done();
    return {};
  }
  for (const name of ["IfModifiedSince", "IfUnmodifiedSince"]) params[name] &&= new Date(params[name]);
  // The SDK sends a stream as aws-chunked.
  if (body) Object.assign(params, { Body: body.length ? Readable.from([body]) : body, ContentLength: body.length });
  const { $metadata, ...result } = await s3[op[0].toLowerCase() + op.slice(1)](params);
  if (result.Body) result.Body = digest(await result.Body.transformToByteArray());
  return result;
}

export async function handler(event) {
  const body = event.Content && Buffer.alloc(event.Content.Size, event.Content.Pattern);
  try {
    return await run(connect(event), event.Op, event.Params, body);
  } catch (e) {
    if (!e.$metadata?.httpStatusCode) throw e;
    return { Status: e.$metadata.httpStatusCode, Code: e.name };
  }
}
