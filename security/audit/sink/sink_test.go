package sink

import (
	"io"
	"net"
	"regexp"
	"testing"
)

func TestParse(t *testing.T) {
	for address, good := range map[string]bool{
		"syslog+tcp://logs:514": true, "syslog+tls://logs:6514": true, "s3://bucket/audit?region=eu-west-1": true,
		"kafka://k:9092/audit?sasl.password=${env:ALLUVIUM_SECRET_K}": true,
		"kafka://k:9092/audit?sasl.password=hunter2":                  false,
		"kafka://ann:hunter2@k:9092/audit":                            false,
		"kafka://k:9092":                                              false, "syslog+tcp://logs": false, "file:///etc": false, "logs": false,
	} {
		if _, err := Parse(address); (err == nil) != good {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestSyslog(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	got := make(chan []byte, 1)
	go func() {
		for first := true; ; first = false {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if first { // simulate a receiver crash on the first connection
				conn.(*net.TCPConn).SetLinger(0)
			} else {
				text, _ := io.ReadAll(conn)
				got <- text
			}
			conn.Close()
		}
	}()
	target, err := Parse("syslog+tcp://" + l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, _ := target.Open(t.Context(), "c1", Options{})
	lines := [][]byte{[]byte(`{"seq":1}`), []byte(`{"seq":22}`)}
	if s.Send(t.Context(), 1, lines) == nil {
		t.Error("lines that the receiver never read count as sent")
	}
	if err := s.Send(t.Context(), 1, lines); err != nil {
		t.Fatal(err)
	}
	const head = `<110>1 \S{27} c1 alluvium - audit - `
	if text := <-got; !regexp.MustCompile(`^66 ` + head + `\{"seq":1\}67 ` + head + `\{"seq":22\}$`).Match(text) {
		t.Errorf("%s", text)
	}
}
