package raft

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// idFile stores the node's Raft server ID, which stays the same when its address changes.
const idFile = "id"

// Identity returns the controller ID stored in a data directory, or "" if the directory is new.
func Identity(dir string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, idFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("could not read controller id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// setIdentity records id in a new directory. It fails if the directory has a different ID.
func setIdentity(dir, id string) error {
	old, err := Identity(dir)
	switch {
	case err != nil:
		return err
	case old == id:
		return nil
	case old != "":
		return fmt.Errorf("data directory %s belongs to controller %q, not %q", dir, old, id)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("could not access the Raft directory: %w", err)
	}
	return writeSynced(dir, idFile, id+"\n")
}

// clusterFile stores the cluster ID and the number of voters. The log cannot supply them before a
// leader has made contact, or if it is corrupt.
const clusterFile = "cluster"

// membership is the content of clusterFile.
type membership struct {
	Cluster string `json:"cluster"`
	Voters  int    `json:"voters"`
}

func loadMembership(dir string) (b membership, err error) {
	raw, err := os.ReadFile(filepath.Join(dir, clusterFile))
	if dir == "" || errors.Is(err, fs.ErrNotExist) {
		return b, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &b)
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", filepath.Join(dir, clusterFile), err)
	}
	return b, nil
}

// Cluster returns the id of the cluster that this node belongs to, "" while it is
// not known.
func (n *Node) Cluster() string {
	if id := n.State().ClusterID; id != "" {
		return id
	}
	return n.loadedMembership.Cluster
}

// SaveMembership persists the cluster ID and the number of voters if they have changed. Calls must
// not be concurrent.
func (n *Node) SaveMembership() error {
	now := membership{Cluster: n.State().ClusterID, Voters: len(n.Voters())}
	if n.catchUp.dir == "" || now.Cluster == "" || now == n.savedMembership {
		return nil
	}
	raw, err := json.Marshal(now)
	if err == nil {
		err = writeSynced(n.catchUp.dir, clusterFile, string(raw)+"\n")
	}
	if err == nil {
		n.savedMembership = now
	}
	return err
}

// writeSynced writes a file atomically and durably.
func writeSynced(dir, name, content string) error {
	tmp := filepath.Join(dir, name+".tmp")
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("could not write %s: %w", tmp, err)
	}
	if err := os.Rename(tmp, filepath.Join(dir, name)); err != nil {
		return err
	}
	return syncDir(dir)
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
