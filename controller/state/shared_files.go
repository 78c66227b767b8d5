package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Deep store files are reference-counted. A file has an owner, the segment for which it was
// written, and may also be referenced by clones, backups and dropped tables. It is released with the
// last reference. An unreferenced file cannot gain a reference, so deletion does not race with cloning.

// fileID identifies a deep store file by a hash of its last three path elements, which do not
// change if the deep store is moved. A collision only delays the file's deletion.
func fileID(uri string) uint64 {
	parts := strings.Split(uri, "/")
	return xxhash.Sum64String(strings.Join(parts[max(len(parts)-3, 0):], "/"))
}

// FileShared reports whether a backup, a cloned segment or a dropped table references the deep store
// file with that URI or key. The segment for which the file was originally written does not count.
func (s *State) FileShared(uri string) bool {
	_, ok := s.fileRefs.Get(key64(fileID(uri)))
	return ok
}

// addFileRefs adjusts a file's reference count.
func (s *State) addFileRefs(file uint64, more int) {
	key := key64(file)
	if n, _ := s.fileRefs.Get(key); n+more > 0 {
		s.fileRefs.Set(key, n+more)
	} else {
		s.fileRefs.Delete(key)
	}
}

// hasFile reports whether the file of a segment listed in a manifest is still referenced by any
// segment or backup.
func (s *State) hasFile(seg *pb.Segment) bool {
	if s.FileShared(seg.Uri) {
		return true
	}
	owner := s.Segment(seg.FileOf)
	return owner.GetUri() != "" && fileID(owner.Uri) == fileID(seg.Uri)
}

// acquireFile adds a reference to the file of a manifest segment.
func (t *tx) acquireFile(seg *pb.Segment) error {
	if seg.FileOf == "" || !t.hasFile(seg) {
		return apierr.Conflict("the file of segment %s was deleted concurrently: retry the request", seg.FileOf)
	}
	t.addFileRefs(fileID(seg.Uri), 1)
	return nil
}

// releaseFile drops a removed segment's reference. If the file is still in use, it returns seg
// without its URI, so that the file is not released.
func (t *tx) releaseFile(seg *pb.Segment) *pb.Segment {
	if seg.FileOf != "" {
		t.addFileRefs(fileID(seg.Uri), -1)
	}
	if seg.Uri == "" || !t.hasFile(seg) {
		return seg
	}
	seg = clone(seg)
	seg.Uri = ""
	return seg
}

// Backup returns the backup of that name, nil if there is none.
func (s *State) Backup(name string) *pb.Backup {
	b, _ := s.backups.Get(name)
	return b
}

// Backups iterates over the backups by name.
func (s *State) Backups() iter.Seq[*pb.Backup] { return valuesWithPrefix(s.backups, "") }

func (t *tx) putBackup(c *pb.PutBackup) error {
	switch {
	case c.Backup.GetName() == "" || c.Backup.Uri == "":
		return apierr.Invalid("cannot register the backup: both a name and a manifest location are required")
	case t.Backup(c.Backup.Name) != nil:
		return apierr.Conflict("backup %q already exists", c.Backup.Name)
	}
	b := clone(c.Backup)
	b.TimeMicros, b.User, b.Files = t.cmd.TimeMicros, t.cmd.User, nil
	for _, seg := range c.Files {
		if err := t.acquireFile(seg); err != nil {
			return err
		}
		b.Files = append(b.Files, fileID(seg.Uri))
	}
	t.backups.Set(b.Name, b)
	return nil
}

// markBackupsWithPolicies records in the backups of tab, which is about to be dropped, whether it has policies. The table
// may have got them after a backup, and a restore can no longer look them up.
func (t *tx) markBackupsWithPolicies(tab *pb.Table) {
	committed := t.base.Table(tab.Id)
	if committed == nil {
		return
	}
	backups := slices.DeleteFunc(slices.Collect(t.Backups()), func(b *pb.Backup) bool {
		return b.HasPolicies || b.Lineage != clusterstate.Lineage(tab)
	})
	if len(backups) == 0 || !t.base.hasSecurityPolicies(committed) {
		return
	}
	for _, b := range backups {
		name, _ := schema.SplitTableName(b.Table)
		if t.base.SourceOf(&pb.Manifest{Table: &pb.Table{Name: name, Lineage: b.Lineage}}).GetId() != tab.Id {
			continue
		}
		b = clone(b)
		b.HasPolicies = true
		t.backups.Set(b.Name, b)
	}
}

// deleteBackup deletes a backup, and releases its manifest and unreferenced files.
func (t *tx) deleteBackup(c *pb.DeleteBackup) error {
	b := t.Backup(c.Name)
	switch {
	case b == nil:
		return apierr.NotFound("backup %q does not exist", c.Name)
	case b.Uri != c.Uri:
		return apierr.Conflict("backup %q was recreated concurrently", c.Name)
	}
	t.backups.Delete(b.Name)
	t.noteDrop(0, t.cmd.TimeMicros)
	for _, file := range b.Files {
		t.addFileRefs(file, -1)
	}
	if len(c.Files) < len(b.Files) || slices.ContainsFunc(c.Files, t.hasFile) { // an unreadable manifest lists no files
		t.noteUnsharing(b.Lineage, 0)
		t.noteUnsharing(b.OfflineLineage, 0)
	}
	for _, seg := range append(slices.Clip(c.Files), &pb.Segment{Uri: b.Uri}) {
		if !t.hasFile(seg) {
			t.window.Release(t.entry(), 0, seg.Uri)
		}
	}
	return nil
}

// restoreBackup loads a backup record from a snapshot.
func (s *State) restoreBackup(b *pb.Backup) {
	s.backups.Set(b.GetName(), b)
	for _, file := range b.GetFiles() {
		s.addFileRefs(file, 1)
	}
}
