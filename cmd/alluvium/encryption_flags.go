package main

import (
	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/node"
)

// addEncryptionFlags adds the flags that select the cluster key and configure the key providers.
func addEncryptionFlags(cmd *cobra.Command, e *node.Encryption) {
	fs := cmd.Flags()
	fs.StringVar(&e.ClusterKey, "cluster-key", "",
		"encryption key for all stored data, except tables that have their own key. "+
			"The format is aws-kms:<ID, ARN or alias/name>, vault:<mount>/<name> or file:<name>. If you set this flag, set it on every node")
	fs.StringVar(&e.Dir, "key-dir", "", "directory that contains the encryption keys specified as file:<name>")
	fs.StringVar(&e.KMSEndpoint, "kms-endpoint", "", "custom AWS KMS endpoint")
	fs.StringVar(&e.Vault.Addr, "vault-addr", "", "address of Vault or OpenBao (default: VAULT_ADDR)")
	fs.StringVar(&e.Vault.TokenFile, "vault-token-file", "", "file that contains the Vault token, reread for every request (default: the value of VAULT_TOKEN)")
	fs.StringVar(&e.Vault.Namespace, "vault-namespace", "", "Vault namespace (default: VAULT_NAMESPACE)")
	fs.StringVar(&e.Vault.CAFile, "vault-ca", "", "PEM file of the CA that signed Vault's certificate (default: VAULT_CACERT, or the system CAs)")
}

func addAcceptClearFlag(cmd *cobra.Command, e *node.Encryption) {
	cmd.Flags().BoolVar(&e.AcceptClear, "accept-clear", false,
		"with --cluster-key, also read unencrypted deep store objects written before encryption was enabled")
}
