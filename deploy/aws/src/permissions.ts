import * as fs from "node:fs";
import * as path from "node:path";
import * as iam from "aws-cdk-lib/aws-iam";
import { deploy } from "./settings";

const policy: { Statement: { Sid: string; Action: string[] }[] } = JSON.parse(
  fs.readFileSync(path.join(deploy, "aws", "policy.json"), "utf8"),
);

/**
 * Returns a statement of policy.json scoped to the resources, or none if there are no resources. A
 * test checks that file against the API calls in the source. CDK's grant methods are much broader.
 */
export function allow(sid: string, resources: string[], conditions?: iam.Conditions): iam.PolicyStatement[] {
  const found = policy.Statement.find((s) => s.Sid === sid);
  if (!found) throw new Error(`policy.json has no statement ${sid}`);
  return resources.length ? [new iam.PolicyStatement({ actions: found.Action, resources, conditions })] : [];
}

/** Returns a policy statement for the stack's own scripts and functions. */
export function statement(actions: string[], resources: string[], conditions?: iam.Conditions): iam.PolicyStatement {
  return new iam.PolicyStatement({ actions, resources, conditions });
}
