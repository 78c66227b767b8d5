// Package deploytest tests deploy/ without a cloud. It compares the IAM policy with the AWS calls
// in the source. Its integration tests (scripts/ci/deploy-check.sh) start the roles as the CDK
// stack, the Helm chart, the Compose file and the task definitions would.
//
// A machine or container is emulated by a loopback address and a directory. Paths are moved below
// that directory, host names are replaced by addresses, and 0.0.0.0 by the machine's address.
// Everything else runs as rendered.
package deploytest
