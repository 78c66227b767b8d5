package formats

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
)

// script holds the steps that wrote a frozen cluster, and the steps that check it. README.md describes the syntax.
type script struct{ write, check []step }

type step struct{ position, text string }

func readScript(t *testing.T, version, name string) (s script) {
	path := filepath.Join("scripts", version, name+".sql")
	text, err := os.ReadFile(path)
	frozen.Must(t, err)
	steps := &s.write
	for i, line := range strings.Split(string(text), "\n") {
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == "" || strings.HasPrefix(trimmed, "--"):
		case trimmed == `\freeze`:
			steps = &s.check
		case line[0] == ' ':
			(*steps)[len(*steps)-1].text += " " + trimmed
		default:
			*steps = append(*steps, step{fmt.Sprintf("%s:%d", path, i+1), trimmed})
		}
	}
	if len(s.check) == 0 {
		t.Fatalf("%s checks nothing", path)
	}
	return s
}

func (c *cluster) runStep(s step) {
	text, await := strings.CutPrefix(s.text, `\await `)
	command, want, exact := strings.Cut(text, " => ")
	if !exact {
		command, want, _ = strings.Cut(text, " ~> ")
	}
	try := func() error {
		got, err := c.execute(command)
		if err != nil {
			got = err.Error()
		}
		if err != nil && !strings.HasPrefix(want, "SQLSTATE") || exact && got != want || !strings.Contains(got, want) {
			return fmt.Errorf("%s: %.100s\n got: %s\nwant: %s", s.position, command, got, want)
		}
		return nil
	}
	if await {
		testutil.Eventually(c.t, try)
	} else if err := try(); err != nil {
		c.t.Error(err)
	}
}

func (c *cluster) execute(command string) (string, error) {
	verb, rest, _ := strings.Cut(command, " ")
	arg, rest, _ := strings.Cut(rest, " ")
	switch verb {
	case `\GET`, `\POST`, `\PUT`:
		return c.request(verb[1:], arg, "application/json", rest)
	case `\load`:
		records, err := c.query(rest)
		if err != nil {
			return "", err
		}
		form := "--part\r\nContent-Disposition: form-data; name=file; filename=rows.json\r\n\r\n" + strings.Join(records, "\n") + "\r\n--part--\r\n"
		params := url.Values{"tableNameWithType": {arg}, "batchConfigMapStr": {`{"inputFormat": "json"}`}}
		return c.request("POST", "/ingestFromFile?"+params.Encode(), "multipart/form-data; boundary=part", form)
	case `\produce`:
		records, err := c.query(rest)
		c.stream(arg).Add(0, records...)
		c.records[arg] = append(c.records[arg], records...)
		return "", err
	case `\save`:
		result, err := c.execute(rest)
		c.fixture.WriteFile(c.t, arg, []byte(result))
		return "", err
	case `\explain`:
		command = "EXPLAIN ANALYZE " + c.lastSQL
	case `\sleep`:
		d, err := time.ParseDuration(arg)
		time.Sleep(d)
		return "", err
	}
	c.lastSQL = command
	rows, err := c.query(command)
	return strings.Join(rows, "; "), err
}
