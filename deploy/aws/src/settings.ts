import * as fs from "node:fs";
import * as path from "node:path";

/** The deploy/ directory, resolved from build/. */
export const deploy = path.join(__dirname, "..", "..");

/** Settings for `cdk deploy -c key=value`, described in docs/operations/aws.md. */
const defaults = {
  name: "Alluvium",
  binary: path.join(deploy, "..", "dist", "linux_amd64", "alluvium"),
  controllerType: "",
  brokerType: "",
  serverType: "",
  minionType: "",
  minServers: 3,
  maxServers: 12,
  minBrokers: 2,
  maxBrokers: 6,
  serverDiskGiB: 200,
  natGateways: 1,
  internal: false,
  certificateArn: "",
  sample: true,
  streamArns: [] as string[],
  topicArns: [] as string[],
  bucketArns: [] as string[],
  queueArns: [] as string[],
  glueSchemaRegistry: false,
  keyArns: [] as string[],
  roleArns: [] as string[],
};

export type Settings = typeof defaults & { arm: boolean };

/** Parses settings, which are strings on the command line and JSON values in cdk.json. */
export function settingsOf(lookUp: (key: string) => unknown): Settings {
  const s = Object.fromEntries(
    Object.entries(defaults).map(([key, usual]) => [key, parse(key, lookUp(key) ?? usual, usual)]),
  ) as typeof defaults;
  for (const [least, most] of [["minServers", "maxServers"], ["minBrokers", "maxBrokers"]] as const) {
    if (s[most] <= s[least]) throw new Error(`${most} must be greater than ${least}, because an upgrade launches an instance before it terminates one`);
  }
  if (s.sample && s.minServers < 2) throw new Error("minServers must be at least 2, because the sample table has two replicas");
  const arm = isForArm(s.binary);
  const generation = arm ? "7g" : "7i";
  s.controllerType ||= `m${generation}.large`;
  s.brokerType ||= `m${generation}.large`;
  s.serverType ||= `r${generation}.xlarge`;
  s.minionType ||= `m${generation}.large`;
  return { ...s, arm };
}

function parse(key: string, given: unknown, usual: unknown): unknown {
  const text = String(given);
  if (Array.isArray(usual)) return text.split(",").filter(Boolean);
  if (typeof usual === "string") return text;
  const isNumber = typeof usual === "number";
  if (!(isNumber ? /^[1-9]\d*$/ : /^(true|false)$/).test(text)) {
    throw new Error(`${key} must be ${isNumber ? "a positive integer" : "true or false"}, not "${text}"`);
  }
  return JSON.parse(text);
}

/** Reads the binary's ELF header, so that the instance types match its architecture. */
function isForArm(binary: string): boolean {
  if (!fs.existsSync(binary)) throw new Error(`${binary} does not exist: run make release PLATFORMS=linux/amd64, or specify a binary with -c binary=…`);
  const header = Buffer.alloc(20);
  const file = fs.openSync(binary, "r");
  fs.readSync(file, header);
  fs.closeSync(file);
  const [amd64, arm64] = [0x3e, 0xb7];
  const machine = header.readUInt16LE(18);
  if (header.toString("latin1", 0, 4) !== "\x7fELF" || (machine !== amd64 && machine !== arm64)) {
    throw new Error(`${binary} is not a Linux executable for amd64 or arm64`);
  }
  return machine === arm64;
}
