package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/settings"
)

// AddClientFlags adds the address and authentication flags of a controller to cmd and its
// subcommands, and binds them to c.
func AddClientFlags(cmd *cobra.Command, c *rest.Client) {
	f := cmd.PersistentFlags()
	f.StringVar(&c.Address, "controller", "http://127.0.0.1:9000", "controller address, as a URL or host:port")
	f.StringVar(&c.User, "user", "admin", "user name")
	settings.SecretVar(f, &c.Password, "password", "password to log in with (default: read from ALLUVIUM_ADMIN_PASSWORD or ALLUVIUM_ADMIN_PASSWORD_FILE)")
	c.HTTP.Timeout = rest.DefaultTimeout
	c.SetCredentials(AddCredentialFlags(f))
}

// AddCAFlag adds --tls-ca and binds it to c.
func AddCAFlag(c *rest.Credentials, f *pflag.FlagSet) {
	f.StringVar(&c.CA, "tls-ca", "", "PEM file of the CA that signed the cluster's certificates (default: the system CAs)")
}

// AddCredentialFlags adds the TLS and token flags and returns the credentials that they set.
func AddCredentialFlags(f *pflag.FlagSet) *rest.Credentials {
	c := &rest.Credentials{}
	AddCAFlag(c, f)
	f.StringVar(&c.Cert, "client-cert", "", "client certificate in PEM format, used for authentication instead of a password")
	f.StringVar(&c.Key, "client-key", "", "PEM private key for --client-cert")
	settings.SecretVar(f, &c.Token, "token", "access token to use instead of a password, issued by the cluster or its identity provider")
	return c
}
