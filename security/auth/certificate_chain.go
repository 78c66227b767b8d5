package auth

import "crypto/x509"

// maxIntermediates limits the certificates between a peer's own and a trusted CA.
const maxIntermediates = 5

// Intermediates returns the pool with which to verify the first certificate of a peer's chain. It keeps only the first
// certificate of each subject. A few certificates that share a subject and sign each other would otherwise make
// x509.Certificate.Verify check a hundred signatures before any login.
func Intermediates(chain []*x509.Certificate) *x509.CertPool {
	pool, subjects := x509.NewCertPool(), map[string]bool{}
	for _, c := range chain[1:min(len(chain), 1+maxIntermediates)] {
		if !subjects[string(c.RawSubject)] {
			subjects[string(c.RawSubject)] = true
			pool.AddCert(c)
		}
	}
	return pool
}
