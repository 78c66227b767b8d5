// Package deploytest tests what is in deploy/ without a cloud: the IAM policy against the
// calls in the source, and, as integration tests (scripts/ci/deploy-check.sh), the roles as
// the CDK stack, the Helm chart, the compose file and the task definitions start them.
//
// There a machine or a container is a loopback address and a folder. Before anything is
// run, paths are put below that folder, the names that the deployment defines are replaced
// by addresses, and 0.0.0.0 by the machine's own. All else is taken as it was rendered.
package deploytest
