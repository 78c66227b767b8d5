package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/auth"
)

func newEmergency() *cobra.Command {
	var dir, file string
	var life time.Duration
	path := func() string { return cmp.Or(file, filepath.Join(dir, node.EmergencyFile)) }
	cmd := &cobra.Command{Use: "emergency", Short: "Regain access when no administrator can log in"}
	cmd.PersistentFlags().StringVar(&dir, "data-dir", "data", "data directory of a controller running on this machine")
	cmd.PersistentFlags().StringVar(&file, "emergency-file", "", "path of the emergency access file, if the process was started with --emergency-file")
	open := &cobra.Command{
		Use: "open", Short: "Create a temporary administrator password for the user \"emergency\"", Args: cobra.NoArgs,
		Long: `Create and print a temporary password for the user "emergency", who has all privileges on this node.

The command writes a file that the running process reads, so run it on the same machine and as
the same operating system user. No restart is required. Every login is recorded in the audit log.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if life <= 0 || life > auth.MaxEmergencyTime {
				return fmt.Errorf("--for must be greater than 0 and at most %s", auth.MaxEmergencyTime)
			}
			until := time.Now().Add(life).Truncate(time.Second)
			password, err := auth.WriteEmergency(path(), until)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "Password for user %s, valid until %s or until you run `alluvium emergency close`:\n",
				auth.EmergencyUser, until.Format(time.DateTime))
			fmt.Fprintln(cmd.OutOrStdout(), password)
			return nil
		},
	}
	open.Flags().DurationVar(&life, "for", time.Hour, "how long the password is valid")
	cmd.AddCommand(open, &cobra.Command{
		Use: "close", Short: "Revoke the emergency password and terminate the sessions that used it", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return os.Remove(path()) },
	})
	return cmd
}
