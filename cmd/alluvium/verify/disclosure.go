package verify

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"
	"unicode"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A valid receipt proves that a statement had a result at one commit. At another commit, the same
// statement can have another result, even if it reads a tag. This file finds the commits that can
// cause such a difference, so that the auditor learns about them.

// TagReport describes a tag that the statement of a receipt names.
type TagReport struct {
	Name string
	clusterstate.Tag
	// CreatedBy is the commit that created the tag, and CreatedAt is its time.
	CreatedBy uint64
	CreatedAt time.Time
}

func (v *verifier) warn(format string, args ...any) {
	v.report.Warnings = append(v.report.Warnings, fmt.Sprintf(format, args...))
}

func (v *verifier) warnOnce(format string, args ...any) {
	if !slices.Contains(v.report.Warnings, fmt.Sprintf(format, args...)) {
		v.warn(format, args...)
	}
}

func (v *verifier) timeOf(commit uint64) time.Time {
	return time.UnixMicro(v.commit(commit).TimeMicros).UTC()
}

func (v *verifier) warnAbout(commit uint64, format string, args ...any) {
	v.warn("commit %d (%s) %s", commit, v.timeOf(commit).Format(time.RFC3339), fmt.Sprintf(format, args...))
}

// discloseErasures reports every erasure from the table, because an erasure changes all earlier commits.
func (t *tableCheck) discloseErasures() {
	for number, tc := range t.ownCommits {
		if tc.Removal.GetErased() && tc.Removal.Rows > 0 {
			t.warnAbout(number, "erased %s from table %q, including from all earlier commits and tags", plural.Count(tc.Removal.Rows, "row"), t.table.Name)
		}
	}
}

// discloseImports reports the commits whose system times are only claimed.
func (t *tableCheck) discloseImports() {
	var last *pb.Commit
	for number := range t.ownCommits {
		if c := t.commit(number); c.ImportedMicros != 0 {
			last = c
		}
	}
	if last != nil {
		t.warnAbout(last.Number, "completed an import of the history of table %q: its system times up to %s are the importer's claim",
			t.table.Name, time.UnixMicro(last.ImportedMicros).UTC().Format(time.RFC3339))
	}
}

// discloseDroppedTables reports the tables whose rows can no longer be verified.
func (v *verifier) discloseDroppedTables() {
	for _, d := range v.definitions {
		if d.Dropped && d.Kind == clusterstate.KindTable && v.st.Table(d.Id) == nil && (len(v.Tables) == 0 || slices.Contains(v.Tables, d.Name)) {
			v.warnAbout(d.Commit, "dropped table %q", d.Name)
		}
	}
}

// definitionHistory returns the changes to definitions up to a commit, oldest first.
func (v *verifier) definitionHistory(commit uint64) []*pb.Definition {
	return v.definitions[:sort.Search(len(v.definitions), func(i int) bool { return v.definitions[i].Commit > commit })]
}

// discloseDefinitions reports the tags that the receipt's statement names, and the changes to the
// objects that it depends on.
func (v *verifier) discloseDefinitions() {
	r, history := v.report.Receipt, v.definitions
	used, then := v.dependencies(history), clusterstate.Definitions{}
	then.Apply(v.definitionHistory(r.Snapshot)...)
	oldest := r.Snapshot // the oldest commit whose definitions the statement reads
	for _, id := range slices.Sorted(maps.Keys(used)) {
		d := then[id]
		if tag, _ := clusterstate.ParseTagOrHold(&pb.SQLObject{Kind: d.GetKind(), Definition: d.GetBody()}); tag != nil {
			v.report.Tags = append(v.report.Tags, TagReport{Name: d.Name, Tag: *tag, CreatedBy: d.Commit, CreatedAt: v.timeOf(d.Commit)})
			oldest = min(oldest, tag.Commit)
		}
	}
	current, otherTags := clusterstate.Definitions{}, map[string]int{}
	for _, d := range history {
		switch before := current[d.Id]; {
		case !used[d.Id]:
			if d.Kind == clusterstate.KindTag && !d.Dropped {
				otherTags[d.Name]++
			}
		// A drop or a rename matters at any time, because it frees the name for another object.
		case d.Dropped:
			v.warnAbout(d.Commit, "dropped %s %q", d.Kind, d.Name)
		case before != nil && before.Name != d.Name:
			v.warnAbout(d.Commit, "renamed %s %q to %q", d.Kind, before.Name, d.Name)
		case before != nil && (d.Commit > oldest || d.Kind == clusterstate.KindTag):
			v.warnAbout(d.Commit, "redefined %s %q", d.Kind, d.Name)
		case before == nil && d.Commit > oldest && d.Kind != clusterstate.KindTag:
			v.warnAbout(d.Commit, "created %s %q, which did not exist at commit %d", d.Kind, d.Name, oldest)
		}
		current.Apply(d)
	}
	// A statement can hide the name of a tag from dependencies, as in 'fi' || 'led'.
	if maps.DeleteFunc(otherTags, func(_ string, created int) bool { return created < 2 }); len(otherTags) > 0 {
		v.warn("these tags, which the statement does not name, were dropped and created again: %q", slices.Sorted(maps.Keys(otherTags)))
	}
}

// dependencies returns the IDs of the receipt's tables, and of every object that has ever had a name
// that occurs in the statement, in its settings, or in a view or function among these objects. Unlike
// binding the statement, a search for names also finds what a name meant at other commits.
func (v *verifier) dependencies(history []*pb.Definition) map[uint32]bool {
	r, used := v.report.Receipt, map[uint32]bool{}
	for _, id := range r.Tables {
		used[id] = true
	}
	text := words(r.Statement + " " + r.Settings["system_time"] + " " + r.Settings["valid_time"])
	for pending, before := slices.Clone(history), -1; len(pending) != before; { // iterate to a fixed point
		before = len(pending)
		pending = slices.DeleteFunc(pending, func(d *pb.Definition) bool {
			if d.Kind == clusterstate.KindHold || !used[d.Id] && !strings.Contains(text, words(nameInSQL(d))) {
				return false
			}
			used[d.Id] = true
			var body catalog.Definition
			if (d.Kind == clusterstate.KindView || d.Kind == clusterstate.KindFunction) && json.Unmarshal(d.Body, &body) == nil {
				text += words(body.SQL)
				for _, ref := range body.Refs {
					used[ref.ID] = true
				}
			}
			return true
		})
	}
	return used
}

// nameInSQL returns the part of an object's name that every reference to the object contains.
func nameInSQL(d *pb.Definition) string {
	if d.Kind == clusterstate.KindTag {
		return d.Name
	}
	name, _, _ := strings.Cut(d.Name, "(") // the name of a function includes its argument types
	_, name = schema.SplitSchema(name)
	return name
}

// words returns the words of text in lower case, with one space before, between and after them.
func words(text string) string {
	list := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) && r != '_' })
	return " " + strings.Join(append(list, ""), " ")
}
