package admincmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/security/certs"
)

// certFlags are the flags of `alluvium certs`.
type certFlags struct {
	dir  string
	days int
}

func newCerts() *cobra.Command {
	f := &certFlags{}
	cmd := &cobra.Command{Use: "certs", Short: "Create and inspect TLS certificates"}
	cmd.PersistentFlags().StringVar(&f.dir, "ca-dir", "certs", "directory of the certificate authority (CA); certificates are written to its subdirectories")
	cmd.AddCommand(f.create(), f.user(), cli.WithOutput(newCertsShow()))
	return cmd
}

// target returns the directory and the validity period of a new certificate.
func (f *certFlags) target(parent, name string) (string, time.Duration, error) {
	if f.days < 1 || f.days > 3650 {
		return "", 0, fmt.Errorf("--days must be between 1 and 3650, not %d", f.days)
	}
	if !filepath.IsLocal(name) || filepath.Base(name) != name || name == "." {
		return "", 0, fmt.Errorf("%q is not a valid directory name", name)
	}
	return filepath.Join(f.dir, parent, name), time.Duration(f.days) * 24 * time.Hour, nil
}

func (f *certFlags) create() *cobra.Command {
	var name string
	cmd := &cobra.Command{
		Use: "create [HOST…]", Short: "Create a node certificate, first creating a CA if none exists",
		Long: `Create a node certificate in a directory that you can pass to --cluster-certs. A certificate
authority (CA) is created first if none exists.

Each HOST is a name or IP address that clients connect to. Wildcards such as *.example.org are
allowed, and localhost is always included. Connections between nodes do not depend on these names.

Run the command again to renew the certificate with the same CA. Running processes reload it
without a restart.`,
		RunE: func(cmd *cobra.Command, hosts []string) error {
			dir, life, err := f.target("", name)
			if err != nil {
				return err
			}
			a, created, err := certs.CreateAuthority(f.dir, time.Now())
			if err != nil {
				return err
			}
			if len(hosts) == 0 {
				hosts = hostsOf(filepath.Join(dir, certs.CertFile))
			}
			hosts = append(hosts, "localhost", "127.0.0.1", "::1")
			slices.Sort(hosts)
			until, err := a.IssueRole(dir, slices.Compact(hosts), life)
			if err != nil {
				return err
			}
			if created {
				fmt.Fprintf(cmd.OutOrStdout(), "Created a CA. Give %s to clients, and do not store %s on the cluster's machines.\n",
					filepath.Join(f.dir, certs.CAFile), filepath.Join(f.dir, certs.CAKeyFile))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created a node certificate, valid until %s. Use it with: --cluster-certs %s\n", until.Format(time.DateOnly), dir)
			return nil
		},
	}
	cmd.Flags().StringVar(&name, "subdir", "roles",
		"subdirectory of --ca-dir to write to; to give each machine its own key, use a separate subdirectory for each")
	cmd.Flags().IntVar(&f.days, "days", 365, "validity period in days")
	return cmd
}

// hostsOf returns the hosts of the certificate that is being renewed, or nil if there is none.
func hostsOf(path string) []string {
	text, _ := os.ReadFile(path)
	list, err := certs.Parse(text)
	if err != nil {
		return nil
	}
	hosts := slices.DeleteFunc(list[0].DNSNames, func(h string) bool { return h == certs.RoleName })
	for _, ip := range list[0].IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

func (f *certFlags) user() *cobra.Command {
	cmd := &cobra.Command{
		Use: "user NAME", Short: "Create a client certificate for a user", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, life, err := f.target("users", args[0])
			if err != nil {
				return err
			}
			a, err := certs.OpenAuthority(f.dir, time.Now())
			if errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("%w; run `alluvium certs create` to create the CA", err)
			} else if err != nil {
				return err
			}
			until, err := a.IssueUser(dir, args[0], life)
			if err == nil {
				fmt.Fprintf(cmd.OutOrStdout(), "Created a certificate for %s, valid until %s. Use it with: --client-cert %s --client-key %s\n",
					args[0], until.Format(time.DateOnly), filepath.Join(dir, certs.CertFile), filepath.Join(dir, certs.KeyFile))
			}
			return err
		},
	}
	cmd.Flags().IntVar(&f.days, "days", 365, "validity period in days")
	return cmd
}

func newCertsShow() *cobra.Command {
	return &cobra.Command{
		Use: "show FILE…", Short: "Show the subject, issuer and expiry date of certificates", Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, paths []string) error {
			l := cli.NewListing("file", "subject", "issuer", "expires", "hosts")
			for _, path := range paths {
				text, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				list, err := certs.Parse(text)
				if err != nil {
					return fmt.Errorf("%s: %w", path, err)
				}
				for _, c := range list {
					l.Add(path, c.Subject.CommonName, c.Issuer.CommonName, c.NotAfter, c.DNSNames)
				}
			}
			return l.Print(cmd)
		},
	}
}
