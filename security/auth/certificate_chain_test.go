package auth

import (
	"crypto/x509"
	"testing"
)

func TestIntermediatesHaveDistinctSubjects(t *testing.T) {
	cert := func(subject, content string) *x509.Certificate {
		return &x509.Certificate{RawSubject: []byte(subject), Raw: []byte(content)}
	}
	chain := []*x509.Certificate{cert("leaf", "0"), cert("a", "1"), cert("a", "2"), cert("b", "3"), cert("b", "4"), cert("a", "5"), cert("c", "6")}
	want := x509.NewCertPool()
	want.AddCert(chain[1])
	want.AddCert(chain[3])
	if !Intermediates(chain).Equal(want) {
		t.Error("the pool does not consist of the first of each subject among five intermediates")
	}
}
