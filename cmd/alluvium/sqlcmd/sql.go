// Package sqlcmd implements `alluvium sql`. It builds the connection string, authenticates, and
// runs the shell on a script or a terminal.
package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/settings"
	"github.com/alluviumdb/alluvium/security/identity"
)

// sqlFlags are the flags of `alluvium sql`.
type sqlFlags struct {
	host, user, password, database string
	port                           int
	commands                       []string
	file, format                   string
	creds                          *rest.Credentials
	device                         identity.Device
}

// NewSQL returns the `sql` command.
func NewSQL() *cobra.Command {
	f := &sqlFlags{}
	cmd := &cobra.Command{
		Use: "sql [URL]", Short: "Start an interactive SQL shell, or run SQL statements",
		Long: `Start an interactive SQL shell with history, completion and charts. It connects to Alluvium or
to PostgreSQL. URL is a postgres:// URL or host:port. Type \? to list the shell's commands.

With -c or -f, or if standard input is not a terminal, the shell runs the statements and exits.
The exit status is 1 if a statement fails.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	fs := cmd.Flags()
	fs.StringVar(&f.host, "host", "127.0.0.1", "broker host")
	fs.IntVar(&f.port, "port", 5433, "PostgreSQL port of the broker")
	fs.StringVar(&f.user, "user", "admin", "user name")
	fs.StringVar(&f.database, "database", "alluvium", "database name")
	settings.SecretVar(fs, &f.password, "password",
		"password to log in with (default: read from ALLUVIUM_ADMIN_PASSWORD or ALLUVIUM_ADMIN_PASSWORD_FILE, or a prompt)")
	f.creds = cli.AddCredentialFlags(fs)
	fs.StringVar(&f.device.Issuer, "oidc-issuer", "", "issuer URL of an OpenID Connect provider; log in by confirming a device code in a browser")
	fs.StringVar(&f.device.ClientID, "oidc-client-id", "alluvium", "OpenID Connect client ID")
	fs.StringSliceVar(&f.device.Scopes, "oidc-scopes", nil, "scopes to request in addition to openid (default profile,email)")
	fs.StringVar(&f.device.CA, "oidc-ca", "", "PEM file of the CA that signed the provider's certificate (default: the system CAs)")
	fs.StringArrayVarP(&f.commands, "command", "c", nil, "run these statements and exit")
	fs.StringVarP(&f.file, "file", "f", "", "run the statements in this file and exit")
	fs.StringVarP(&f.format, "format", "o", "table", "output format: table, csv, tsv or json")
	return cmd
}

func (f *sqlFlags) run(cmd *cobra.Command, args []string) error {
	signal.Reset(os.Interrupt) // Ctrl-C cancels the running statement, not the process
	ctx := context.WithoutCancel(cmd.Context())
	width := func() int {
		if w, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil && w > 20 {
			return w
		}
		return 100
	}
	dsn, err := f.dsn(args)
	if err != nil {
		return err
	}
	s, err := connectShell(ctx, dsn, f.tokens(cmd), cmd.OutOrStdout(), cmd.ErrOrStderr(), width)
	if wrongPassword(err) && f.promptPassword(cmd) {
		if dsn, err = f.dsn(args); err == nil {
			s, err = connectShell(ctx, dsn, f.tokens(cmd), cmd.OutOrStdout(), cmd.ErrOrStderr(), width)
		}
	}
	// The hint applies only to a host:port address, because a connection string ignores ALLUVIUM_ADMIN_PASSWORD.
	if wrongPassword(err) && s.conf.Password == "" && (len(args) == 0 || IsHostPort(args[0])) {
		return fmt.Errorf("%w; %s", err, rest.PasswordHint)
	}
	if err != nil {
		return rest.WithTLSHint(err)
	}
	defer s.Close(ctx)
	s.Format = f.format
	return f.runInput(ctx, cmd, s)
}

// promptPassword prompts for a missing password at a terminal, and reports whether one was entered.
func (f *sqlFlags) promptPassword(cmd *cobra.Command) bool {
	in, ok := cmd.InOrStdin().(*os.File)
	if f.password != "" || f.byToken() || !ok || !term.IsTerminal(int(in.Fd())) {
		return false
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Password for user %s: ", f.user)
	b, err := term.ReadPassword(int(in.Fd()))
	fmt.Fprintln(cmd.ErrOrStderr())
	f.password = string(b)
	return err == nil && len(b) > 0
}

// runInput runs the statements from -c, -f or piped input, or else starts the interactive shell.
func (f *sqlFlags) runInput(ctx context.Context, cmd *cobra.Command, s *shell) error {
	stdin, isFile := cmd.InOrStdin().(*os.File)
	switch {
	case len(f.commands) > 0:
		return f.script(ctx, s, newScript(strings.NewReader(strings.Join(f.commands, ";\n"))))
	case f.file != "":
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer file.Close()
		return f.script(ctx, s, newScript(file))
	case !isFile || !term.IsTerminal(int(stdin.Fd())):
		return f.script(ctx, s, newScript(cmd.InOrStdin()))
	}
	fmt.Fprintln(cmd.OutOrStdout(), `Alluvium SQL shell. End statements with a semicolon. Type \? for help or \q to quit.`)
	t := newTerminal(ctx, s)
	err := s.Run(ctx, t)
	return errors.Join(err, t.Close())
}

func (f *sqlFlags) script(ctx context.Context, s *shell, in lineReader) error {
	s.StopOnError = true
	if err := s.Run(ctx, in); errors.Is(err, errScript) {
		return &cli.ExitError{Code: 1} // the shell has printed the error
	} else {
		return err
	}
}

func (f *sqlFlags) byToken() bool { return f.creds.Token != "" || f.device.Issuer != "" }

// tokens returns a function that obtains an OIDC token for each connection, or nil if OIDC is not
// used.
func (f *sqlFlags) tokens(cmd *cobra.Command) func(context.Context) (string, error) {
	if f.device.Issuer == "" || f.creds.Token != "" {
		return nil
	}
	f.device.Out = cmd.ErrOrStderr()
	return f.device.Token
}
