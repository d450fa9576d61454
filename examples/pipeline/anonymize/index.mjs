// @ts-check
// Step 2: copies parsed/NAME to anonymous/NAME, without the last part of each client's address.
import { GetObjectCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";

const s3 = new S3Client({ forcePathStyle: true });

/** @param {string} line */
function anonymize(line) {
  const request = JSON.parse(line);
  return `${JSON.stringify({ ...request, client: request.client.replace(/[^.:]+$/, "0") })}\n`;
}

/** @param {{Records: {s3: {bucket: {name: string}, object: {key: string}}}[]}} event */
export async function handler(event) {
  for (const record of event.Records) {
    const Bucket = record.s3.bucket.name;
    const Key = decodeURIComponent(record.s3.object.key.replaceAll("+", " "));
    const object = await s3.send(new GetObjectCommand({ Bucket, Key }));
    const text = (await object.Body?.transformToString()) ?? "";
    const Body = text.split("\n").filter(Boolean).map(anonymize).join("");
    await s3.send(new PutObjectCommand({ Bucket, Key: Key.replace(/^parsed\//, "anonymous/"), Body }));
  }
}
