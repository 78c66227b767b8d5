// Package cli provides helpers shared by the command packages: connection flags, table and JSON
// output, confirmation prompts, exit statuses and waiting for jobs.
package cli

import "fmt"

// ExitError makes the process exit with Code without printing a message. A command returns it after
// it has reported the outcome itself.
type ExitError struct{ Code int }

func (e *ExitError) Error() string { return fmt.Sprintf("exit status %d", e.Code) }
