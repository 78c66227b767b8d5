package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

var (
	// ErrConfirmationRequired means that Confirm had neither --yes nor a terminal to prompt at.
	ErrConfirmationRequired = errors.New("standard input is not a terminal; add --yes to confirm")
	errNotConfirmed         = errors.New("canceled; nothing was changed")
)

// AddYesFlag adds --yes, which makes Confirm succeed without a prompt.
func AddYesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation")
}

// Destructive makes a command ask for confirmation before it runs, unless --yes or --dry-run is
// set, and returns the command. The action completes the sentence "This will …"; $1 and $2 in it
// stand for the command's arguments.
func Destructive(action string, cmd *cobra.Command) *cobra.Command {
	AddYesFlag(cmd)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !BoolFlag(cmd, "dry-run") {
			expanded := os.Expand(action, func(n string) string { return args[n[0]-'1'] })
			if err := Confirm(cmd, expanded); err != nil {
				return err
			}
		}
		return run(cmd, args)
	}
	return cmd
}

// BoolFlag reports whether the command has the named flag and the flag is true.
func BoolFlag(cmd *cobra.Command, name string) bool {
	set, err := cmd.Flags().GetBool(name)
	return err == nil && set
}

// Confirm returns nil if --yes is set or the user agrees to the action at a terminal.
func Confirm(cmd *cobra.Command, action string) error {
	if BoolFlag(cmd, "yes") {
		return nil
	}
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return fmt.Errorf("confirmation is required to %s, but %w", action, ErrConfirmationRequired)
	}
	return prompt(cmd.Context(), in, cmd.ErrOrStderr(), action)
}

func prompt(ctx context.Context, in io.Reader, out io.Writer, action string) error {
	fmt.Fprintf(out, "This will %s. Continue? [y/N] ", action)
	return Interruptible(ctx, func() error {
		line, _ := bufio.NewReader(in).ReadString('\n') // A read error counts as "no".
		if answer := strings.ToLower(strings.TrimSpace(line)); answer != "y" && answer != "yes" {
			return errNotConfirmed
		}
		return nil
	})
}

// Interruptible runs read, which blocks on standard input, and returns early if ctx is canceled.
// main traps SIGINT, so Ctrl-C would otherwise have no effect until the read returns.
func Interruptible(ctx context.Context, read func() error) error {
	done := make(chan error, 1)
	go func() { done <- read() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
