package admincmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/settings"
)

func newUser() *cobra.Command {
	c := &rest.Client{}
	cmd := &cobra.Command{Use: "user", Short: "Manage users"}
	cli.AddClientFlags(cmd, c)
	cmd.AddCommand(userCreate(c), cli.WithOutput(userList(c)), userPassword(c), userRole(c), cli.Destructive("delete user $1", userDelete(c)))
	return cmd
}

// roles maps role names on the command line to those of the API.
var roles = map[string]string{"admin": "ADMIN", "reader": "USER"}

func apiRole(name string) (string, error) {
	if r, ok := roles[name]; ok {
		return r, nil
	}
	return "", fmt.Errorf("role must be admin or reader, not %q", name)
}

func userCreate(c *rest.Client) *cobra.Command {
	var role, password string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a user, reading the password from a prompt or standard input", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := apiRole(role)
			if err != nil {
				return err
			}
			if password, err = newPassword(cmd, password); err != nil {
				return err
			}
			return sendAndPrint(cmd, c, "POST", "/users", map[string]string{"username": args[0], "password": password, "role": r})
		},
	}
	cmd.Flags().StringVar(&role, "role", "reader", "role of the user: reader (read-only) or admin")
	settings.SecretVar(cmd.Flags(), &password, "new-password", "password of the new user")
	return cmd
}

func userPassword(c *rest.Client) *cobra.Command {
	var password string
	cmd := &cobra.Command{
		Use: "password NAME", Short: "Change a user's password (any user can change their own)", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if password, err = newPassword(cmd, password); err != nil {
				return err
			}
			return sendAndPrint(cmd, c, "PUT", userPath(args[0]), map[string]string{"password": password})
		},
	}
	settings.SecretVar(cmd.Flags(), &password, "new-password", "new password")
	return cmd
}

func userRole(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "role NAME admin|reader", Short: "Change the role of a user", Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := apiRole(args[1])
			if err != nil {
				return err
			}
			return sendAndPrint(cmd, c, "PUT", userPath(args[0]), map[string]string{"role": r})
		},
	}
}

func userDelete(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a user", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sendAndPrint(cmd, c, "DELETE", userPath(args[0]), nil)
		},
	}
}

func userList(c *rest.Client) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List users and their roles", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var res struct {
				Users map[string]struct{ Role string }
			}
			if err := c.Do(cmd.Context(), "GET", "/users", nil, &res); err != nil {
				return err
			}
			l := cli.NewListing("name", "role")
			for _, name := range slices.Sorted(maps.Keys(res.Users)) {
				role := "reader"
				if res.Users[name].Role == roles["admin"] {
					role = "admin"
				}
				l.Add(name, role)
			}
			return l.Print(cmd)
		},
	}
}

func userPath(name string) string { return "/users/" + url.PathEscape(name) }

// newPassword returns the given password if there is one. Otherwise it prompts twice without echo
// at a terminal, or reads the first line of standard input.
func newPassword(cmd *cobra.Command, given string) (string, error) {
	if given != "" {
		return given, nil
	}
	if in, ok := cmd.InOrStdin().(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		return promptNewPassword(cmd.ErrOrStderr(), int(in.Fd()))
	}
	line, err := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	if line = strings.TrimRight(line, "\r\n"); line == "" {
		if err == nil || errors.Is(err, io.EOF) {
			err = errors.New("no password was given; write it to standard input or use --new-password-file")
		}
		return "", err
	}
	return line, nil
}

func promptNewPassword(out io.Writer, fd int) (string, error) {
	var typed [2]string
	for i, prompt := range []string{"New password: ", "Confirm password: "} {
		fmt.Fprint(out, prompt)
		b, err := term.ReadPassword(fd)
		fmt.Fprintln(out)
		if err != nil {
			return "", fmt.Errorf("could not read the password: %w", err)
		}
		typed[i] = string(b)
	}
	if typed[0] != typed[1] {
		return "", errors.New("the passwords do not match")
	}
	return typed[0], nil
}
