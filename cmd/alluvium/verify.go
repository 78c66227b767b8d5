package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/cmd/alluvium/verify"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
)

type verifyFlags struct {
	cfg             node.Config
	opt             verify.Options
	keys            []string
	receipt, export string
}

func newVerify() *cobra.Command {
	var f verifyFlags
	cmd := &cobra.Command{
		Use: "verify [TABLE...] --deep-store URI --public-key FILE", Short: "Verify bitemporal tables or a receipt offline", Args: cobra.ArbitraryArgs,
		Long: `Verify bitemporal tables or a receipt offline.

The command needs only two things: read access to the deep store (or a copy of it), and the public
key that matches the cluster's --signing-key. It checks the signed hash chain, the tags, the
definitions and the rows. If you do not name any tables, it checks all bitemporal tables. With
--receipt, it checks the tables used by the receipt's query and recomputes the query result.

Exit status:
  0  everything matches
  1  verification could not be completed
  2  a row, commit, definition, signature or result has been changed
  3  the public key is wrong
  4  the hash chain is incomplete: it ends before the receipt's commit or before a signed commit
  5  the data that the receipt is based on has expired
  6  the data that the receipt is based on has been erased or dropped
  7  some commits are not signed`,
		RunE: func(cmd *cobra.Command, tables []string) error {
			f.opt.Tables = tables
			report, err := f.run(cmd.Context())
			if code := verifyExitCode(err); code != 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "alluvium: verification failed: %v\n", err)
				return &cli.ExitError{Code: code}
			}
			if err == nil {
				printVerifyReport(cmd.OutOrStdout(), report)
			}
			return err
		},
	}
	fs := cmd.Flags()
	fs.StringVar(&f.cfg.DeepStore, "deep-store", "", "deep store or a copy of it: file:///dir or s3://bucket/prefix")
	fs.StringVar(&f.cfg.S3Endpoint, "s3-endpoint", "", "endpoint of an S3-compatible store, if not AWS")
	fs.StringSliceVar(&f.keys, "public-key", nil,
		"file with a trusted public key in PEM or DER format; if the key has been rotated, repeat this flag for each key")
	fs.StringVar(&f.receipt, "receipt", "", "file with the output of a RECEIPT statement")
	fs.StringVar(&f.opt.Cluster, "cluster", "", "ID of the cluster to verify; needed if the deep store holds several clusters")
	fs.BoolVar(&f.opt.AllowUnsigned, "allow-unsigned", false, "accept recent commits that have not been signed yet; a busy cluster always has some")
	fs.StringVar(&f.export, "export", "",
		"write the commits, the rows and the latest signature of the hash chain to this file, so that an independent tool can verify them")
	addEncryptionFlags(cmd, &f.cfg.Encryption)
	addAcceptClearFlag(cmd, &f.cfg.Encryption)
	return cmd
}

func (f *verifyFlags) run(ctx context.Context) (_ *verify.Report, err error) {
	switch {
	case f.cfg.DeepStore == "" || len(f.keys) == 0:
		return nil, errors.New("--deep-store and --public-key are required")
	case f.receipt != "" && len(f.opt.Tables) > 0:
		return nil, errors.New("specify either table names or --receipt, not both")
	}
	f.opt.Keys = attestation.PublicKeys{}
	for _, path := range f.keys {
		data, err := os.ReadFile(path)
		if err == nil {
			err = f.opt.Keys.Add(data)
		}
		if err != nil {
			return nil, fmt.Errorf("could not load --public-key %s: %w", path, err)
		}
	}
	if f.receipt != "" {
		if f.opt.Receipt, err = os.ReadFile(f.receipt); err != nil {
			return nil, fmt.Errorf("--receipt: %w", err)
		}
	}
	if f.export != "" {
		var out *os.File
		if out, err = os.Create(f.export); err != nil {
			return nil, fmt.Errorf("--export: %w", err)
		}
		defer func() { err = errors.Join(err, out.Close()) }()
		f.opt.Export = out
	}
	store, keys, closeStore, err := node.OpenDeepStore(ctx, f.cfg)
	if err != nil {
		return nil, err
	}
	defer closeStore()
	f.opt.Store, f.opt.Keyring = store, keys
	return verify.Run(ctx, f.opt)
}

// verifyExitCode returns the documented exit status for a verification failure, such as a bad
// signature. It returns 0 for any other error.
func verifyExitCode(err error) int {
	var forgery *verify.ForgeryError
	switch {
	case errors.As(err, &forgery), errors.Is(err, attestation.ErrBadSignature), errors.Is(err, verify.ErrResultMismatch):
		return 2
	case errors.Is(err, attestation.ErrWrongKey):
		return 3
	case errors.Is(err, verify.ErrTruncated):
		return 4
	case errors.Is(err, verify.ErrExpired):
		return 5
	case errors.Is(err, verify.ErrErased):
		return 6
	case errors.Is(err, verify.ErrUnsigned):
		return 7
	}
	return 0
}

func printVerifyReport(out io.Writer, r *verify.Report) {
	fmt.Fprintf(out, "Cluster %s: the hash chain of %s is intact.\n", r.Cluster, cli.CountOf(r.Commits, "commit"))
	if h := r.Head; h != nil {
		fmt.Fprintf(out, "Commit %d was signed at %s with hash %s.\n", h.Commit, h.SignedAt.Format(time.RFC3339), h.Hash)
	}
	if r.Signed < r.Commits {
		fmt.Fprintf(out, "WARNING: commits %d to %d are not signed.\n", r.Signed+1, r.Commits)
	}
	for _, t := range r.Tables {
		fmt.Fprintf(out, "%s: %s verified, %s expired or erased\n", t.Name, cli.CountOf(t.Verified, "row"), cli.CountOf(t.Removed, "row"))
		if t.Uncovered > 0 {
			fmt.Fprintf(out, "  WARNING: could not verify %s because no digest was recorded.\n", cli.CountOf(t.Uncovered, "row"))
		}
	}
	if x := r.Receipt; x != nil {
		fmt.Fprintf(out, "The receipt issued at %s is valid. Its result was recomputed as of commit %d:\n  %s\n",
			x.IssuedAt.Format(time.RFC3339), x.Snapshot, x.Statement)
	}
}
