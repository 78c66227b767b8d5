package main

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// command runs the program against the installation and returns what it prints.
func (in *installation) command(stdin string, env []string, args ...string) (string, error) {
	in.t.Helper()
	cmd := program(context.Background(), append(args, "--controller", "http://"+in.addrs["controller-addr"])...)
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestUserCommands(t *testing.T) {
	t.Parallel()
	in := install(t)
	f := func(stdin, want string, env []string, args ...string) {
		t.Helper()
		out, err := in.command(stdin, env, args...)
		if refused := strings.HasPrefix(want, "!"); (err != nil) != refused || !strings.Contains(out, strings.TrimPrefix(want, "!")) {
			t.Errorf("%s: %q, %v, want %q", strings.Join(args, " "), out, err, want)
		}
	}
	ann := []string{"ALLUVIUM_USER=ann", "ALLUVIUM_PASSWORD=first"}
	f("first\n", "added", nil, "user", "create", "ann")
	f("", "!no password", nil, "user", "create", "bob")
	f("x\n", "!must be admin or reader", nil, "user", "create", "bob", "--role", "king")
	f("", "ann    reader\n", nil, "user", "list")
	f("", "", ann, "table", "list")
	f("", "!CREATEROLE", ann, "user", "delete", "--yes", "admin")
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("second\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f("", "updated", ann, "user", "password", "ann", "--new-password-file", file)
	f("", "!wrong", ann, "table", "list")
	f("", "", []string{"ALLUVIUM_USER=ann", "ALLUVIUM_PASSWORD=", "ALLUVIUM_PASSWORD_FILE=" + file}, "table", "list")
	f("", "--password on the command line is visible", nil, "user", "role", "ann", "admin", "--password", testPassword)
	f("", "deleted", nil, "user", "delete", "--yes", "admin")
	f("", "!no other administrator", []string{"ALLUVIUM_USER=ann", "ALLUVIUM_PASSWORD=second"}, "user", "delete", "--yes", "ann")
	checkPermissions(t, filepath.Join(in.dir, "data"))
}

// checkPermissions checks that other users cannot access the data directory, and that no
// group-readable file contains a secret.
func checkPermissions(t *testing.T, dir string) {
	t.Helper()
	secret, err := os.ReadFile(filepath.Join(dir, "cluster-secret"))
	if err != nil {
		t.Fatal(err)
	}
	files := 0
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if info.Mode().Perm()&0o007 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		if d.IsDir() && d.Name() == "raft" && info.Mode().Perm()&0o070 == 0 {
			// The Raft directory holds users and stream secrets. The modes of its files do not
			// matter, because the group has no access to the directory.
			return fs.SkipDir
		}
		if d.IsDir() || info.Mode().Perm()&0o040 == 0 {
			return nil
		}
		files++
		b, err := os.ReadFile(path)
		for _, s := range []string{testPassword, strings.TrimSpace(string(secret)), "SCRAM-SHA-256$"} {
			if strings.Contains(string(b), s) {
				t.Errorf("%s, which the group may read, holds a secret", path)
			}
		}
		return err
	})
	if err != nil || files == 0 {
		t.Errorf("checked %d files, %v", files, err)
	}
}
