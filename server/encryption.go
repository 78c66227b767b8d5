package server

import (
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/security/crypt"
)

// With encryption at rest, all files are written through an encrypting file system
// (security/crypt). A file's path determines its key.

// tableDirs maps the subdirectories whose entries start with a table ID to their encrypted file
// format.
var tableDirs = map[string]crypt.Form{"segments": crypt.WriteOnce, "block-cache": crypt.WriteOnce, "keys": crypt.WriteOnce, "consuming": crypt.Appendable}

// encryptionRule assigns table keys to table files and the cluster key to all others. The identity
// files stay in plaintext: they are never rewritten, so they would pin an old key.
func encryptionRule(dataDir string, view *clusterview.View) crypt.Rule {
	return func(name string) (crypt.Form, string) {
		rel, _ := filepath.Rel(dataDir, name) // on error, the file belongs to no table
		dirID, rest, _ := strings.Cut(filepath.ToSlash(rel), "/")
		switch strings.TrimSuffix(dirID, ".tmp") {
		case clusterFile, clusterSumFile, dirIDFile, refillFile:
			return crypt.Clear, ""
		}
		form, ofTable := tableDirs[dirID]
		if !ofTable {
			return crypt.Appendable, ""
		}
		// A parse error yields id 0, which matches no table.
		id, _ := strconv.ParseUint(rest[:len(rest)-len(strings.TrimLeft(rest, "0123456789"))], 10, 32)
		if t := view.State().Tables[uint32(id)]; t != nil && t.Def != nil {
			return form, t.Def.Config.Encryption.Key
		}
		return form, ""
	}
}

// checkEncryption returns an error unless this server and the cluster agree on whether files are
// encrypted.
func (s *Server) checkEncryption(st *clusterview.State) error {
	if encrypts, known := clusterstate.Encrypts(maps.Values(st.Instances)); known {
		return clusterstate.CheckEncrypts(encrypts, s.env.Instance.Id, s.cfg.Keys != nil)
	}
	return nil
}
