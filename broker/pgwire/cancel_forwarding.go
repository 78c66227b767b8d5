package pgwire

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
)

// A cancel request that reaches the wrong broker is forwarded to the owner's client port as a
// startup packet. The packet contains the code, the process ID, the cancel secret, an expiry time
// (Unix µs), whether the user may cancel other users' sessions, the user name, and an HMAC keyed
// with the cluster secret.
//
// A request with a user name has no cancel secret. A 1 in that field terminates the session.
// The response is one byte, 1 if the session was found.
//
// Process ID 0 requests the session list. The response is 1 followed by JSON, which is encrypted
// with the cluster secret because it contains SQL that clients may have sent over TLS.

const (
	forwardedHeaderSize = 4 + 4 + 4 + 8 + 1
	// forwardTimeout bounds a forwarded request and the validity of its packet.
	forwardTimeout = 3 * time.Second
)

// Peers is a client that cancels and lists the sessions of other brokers.
type Peers struct {
	// Secret is the cluster secret.
	Secret string
	// TLS is the client configuration; nil means plaintext.
	TLS *tls.Config
}

// Cancel forwards r to the broker at addr and reports whether that broker found the session.
func (p Peers) Cancel(ctx context.Context, addr string, r session.CancelRequest) bool {
	_, found := p.forward(ctx, addr, r)
	return found
}

// Activities returns the sessions of the broker at addr, or nil if it is unreachable.
func (p Peers) Activities(ctx context.Context, addr string) (list []session.Activity) {
	answer, ok := p.forward(ctx, addr, session.CancelRequest{User: "broker"})
	if !ok {
		return nil
	}
	text, err := listCipher(p.Secret).Open(nil, nil, answer, nil)
	if err != nil || json.Unmarshal(text, &list) != nil {
		return nil
	}
	return list
}

// listCipher returns the cipher that encrypts the session lists which brokers send to each other.
func listCipher(clusterSecret string) cipher.AEAD {
	block, err := aes.NewCipher(forwardedMAC(clusterSecret, []byte("activities")))
	if err != nil {
		panic(err) // unreachable: 32 bytes is a valid key size
	}
	c, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // unreachable: AES has the required 16-byte block size
	}
	return c
}

// maxForwardedResponse bounds a response. It allows for 1,000 sessions with up to 500 bytes of SQL
// each, and a million locks.
const maxForwardedResponse = 64 << 20

// forward sends r to the broker at addr. It returns the response without its leading status byte,
// and whether that byte is 1 (success).
func (p Peers) forward(ctx context.Context, addr string, r session.CancelRequest) (answer []byte, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, false
	}
	defer nc.Close()
	end, _ := ctx.Deadline()
	nc.SetDeadline(end)
	if p.TLS != nil {
		if !agreesToTLS(nc) {
			return nil, false
		}
		nc = tls.Client(nc, p.TLS)
	}
	packet := forwardedPacket(p.Secret, r, end)
	if _, err := nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(packet)+4)), packet...)); err != nil {
		return nil, false
	}
	answer, err = io.ReadAll(io.LimitReader(nc, maxForwardedResponse))
	if err != nil || len(answer) == 0 {
		return nil, false
	}
	return answer[1:], answer[0] == 1
}

// agreesToTLS sends an SSLRequest and reports whether the peer accepted it.
func agreesToTLS(nc net.Conn) bool {
	if _, err := nc.Write(binary.BigEndian.AppendUint32([]byte{0, 0, 0, 8}, codeSSL)); err != nil {
		return false
	}
	var answer [1]byte
	_, err := io.ReadFull(nc, answer[:])
	return err == nil && answer[0] == 'S'
}

func forwardedPacket(clusterSecret string, r session.CancelRequest, end time.Time) []byte {
	b := binary.BigEndian.AppendUint32(nil, codeForwarded)
	b = binary.BigEndian.AppendUint32(b, uint32(r.PID))
	b = binary.BigEndian.AppendUint32(b, max(r.Secret, uint32(bit(r.Session))))
	b = binary.BigEndian.AppendUint64(b, uint64(end.UnixMicro()))
	b = append(append(b, bit(r.All)), r.User...)
	return append(b, forwardedMAC(clusterSecret, b)...)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func forwardedMAC(clusterSecret string, b []byte) []byte {
	h := hmac.New(sha256.New, []byte("cancel "+clusterSecret))
	h.Write(b) // never fails (hash.Hash)
	return h.Sum(nil)
}

// handleForwarded verifies and executes another broker's request. It never forwards the request
// again.
func (c *conn) handleForwarded(packet []byte) {
	signed := len(packet) - sha256.Size
	if c.srv.cfg.Secret == "" || signed < forwardedHeaderSize || !hmac.Equal(packet[signed:], forwardedMAC(c.srv.cfg.Secret, packet[:signed])) {
		return
	}
	until := time.UnixMicro(int64(binary.BigEndian.Uint64(packet[12:])))
	if left := time.Until(until); left < -clockSkew || left > forwardTimeout+clockSkew {
		return
	}
	r := session.CancelRequest{
		PID: int32(binary.BigEndian.Uint32(packet[4:])), Secret: binary.BigEndian.Uint32(packet[8:]),
		All: packet[20] == 1, User: string(packet[forwardedHeaderSize:signed]),
	}
	if r.PID == 0 {
		c.sendActivities()
		return
	}
	r.Session = r.User != "" && r.Secret == 1
	found := c.srv.cfg.Engine.CancelLocal(r)
	c.net.Write([]byte{bit(found)}) // error ignored: the peer may have disconnected
}

func (c *conn) sendActivities() {
	text, err := json.Marshal(c.srv.cfg.Engine.Activities())
	if err != nil {
		c.srv.cfg.Logger.Error("could not send session list", "err", err)
		return
	}
	c.net.Write(listCipher(c.srv.cfg.Secret).Seal([]byte{1}, nil, text, nil)) // error ignored: the peer may have disconnected
}

// clockSkew is how much the clocks of brokers may differ.
const clockSkew = time.Minute
