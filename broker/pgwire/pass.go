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

// A cancellation that reached the wrong broker is passed on over the port that clients use,
// in a packet like theirs: the code, the process id, the secret, until when it is valid (µs),
// whether the user may end what others run, the user's name, and a checksum by the cluster
// secret. With a name there is no secret: 1 in its place asks for the end of the session, where
// releases before end its statement. The answer is a byte: 1 if a session was found.
//
// The process id 0, which no session has, asks what the sessions do. The answer is 1 and their
// list as JSON, encrypted by the cluster secret, since it has what clients may have sent by TLS.

const (
	passedHead = 4 + 4 + 4 + 8 + 1
	// passedTime bounds how long passing on takes, and how long a packet is valid.
	passedTime = 3 * time.Second
)

// Peers asks other brokers about their sessions.
type Peers struct {
	// Secret is the cluster secret.
	Secret string
	// TLS is asked of them; nil means plain text.
	TLS *tls.Config
}

// Cancel asks the broker at addr to carry out a request about one of its sessions.
func (p Peers) Cancel(ctx context.Context, addr string, r session.CancelRequest) bool {
	_, found := p.passOn(ctx, addr, r)
	return found
}

// Activities asks the broker at addr what its sessions do; one that does not answer, or is
// of a release that cannot tell, has none.
func (p Peers) Activities(ctx context.Context, addr string) (list []session.Activity) {
	answer, ok := p.passOn(ctx, addr, session.CancelRequest{User: "broker"})
	if !ok {
		return nil
	}
	text, err := listCipher(p.Secret).Open(nil, nil, answer, nil)
	if err != nil || json.Unmarshal(text, &list) != nil {
		return nil
	}
	return list
}

// listCipher encrypts lists of activities.
func listCipher(clusterSecret string) cipher.AEAD {
	block, err := aes.NewCipher(passedSum(clusterSecret, []byte("activities")))
	if err != nil {
		panic(err) // the key has 32 bytes
	}
	c, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // AES has blocks of 16 bytes
	}
	return c
}

// maxPassed bounds an answer: a thousand sessions have at most 500 bytes of text each.
const maxPassed = 4 << 20

// passOn sends a request to the broker at addr; ok tells that its answer begins with 1.
func (p Peers) passOn(ctx context.Context, addr string, r session.CancelRequest) (answer []byte, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, passedTime)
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
	packet := passedPacket(p.Secret, r, end)
	if _, err := nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(packet)+4)), packet...)); err != nil {
		return nil, false
	}
	answer, err = io.ReadAll(io.LimitReader(nc, maxPassed))
	if err != nil || len(answer) == 0 {
		return nil, false
	}
	return answer[1:], answer[0] == 1
}

// agreesToTLS sends an SSLRequest.
func agreesToTLS(nc net.Conn) bool {
	if _, err := nc.Write(binary.BigEndian.AppendUint32([]byte{0, 0, 0, 8}, codeSSL)); err != nil {
		return false
	}
	var answer [1]byte
	_, err := io.ReadFull(nc, answer[:])
	return err == nil && answer[0] == 'S'
}

func passedPacket(clusterSecret string, r session.CancelRequest, end time.Time) []byte {
	b := binary.BigEndian.AppendUint32(nil, codePassedOn)
	b = binary.BigEndian.AppendUint32(b, uint32(r.PID))
	b = binary.BigEndian.AppendUint32(b, max(r.Secret, uint32(bit(r.Session))))
	b = binary.BigEndian.AppendUint64(b, uint64(end.UnixMicro()))
	b = append(append(b, bit(r.All)), r.User...)
	return append(b, passedSum(clusterSecret, b)...)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func passedSum(clusterSecret string, b []byte) []byte {
	h := hmac.New(sha256.New, []byte("cancel "+clusterSecret))
	h.Write(b) // never fails (hash.Hash)
	return h.Sum(nil)
}

// handlePassed carries out what another broker passed on. It is not passed on again.
func (c *conn) handlePassed(packet []byte) {
	signed := len(packet) - sha256.Size
	if c.srv.cfg.Secret == "" || signed < passedHead || !hmac.Equal(packet[signed:], passedSum(c.srv.cfg.Secret, packet[:signed])) {
		return
	}
	until := time.UnixMicro(int64(binary.BigEndian.Uint64(packet[12:])))
	if left := time.Until(until); left < -clockSkew || left > passedTime+clockSkew {
		return
	}
	r := session.CancelRequest{
		PID: int32(binary.BigEndian.Uint32(packet[4:])), Secret: binary.BigEndian.Uint32(packet[8:]),
		All: packet[20] == 1, User: string(packet[passedHead:signed]),
	}
	if r.PID == 0 {
		c.sendActivities()
		return
	}
	r.Session = r.User != "" && r.Secret == 1
	found := c.srv.cfg.Engine.CancelHere(r)
	c.net.Write([]byte{bit(found)}) // who asked may be gone
}

func (c *conn) sendActivities() {
	text, err := json.Marshal(c.srv.cfg.Engine.Activities())
	if err != nil {
		c.srv.cfg.Logger.Error("could not send session list", "err", err)
		return
	}
	c.net.Write(listCipher(c.srv.cfg.Secret).Seal([]byte{1}, nil, text, nil)) // who asked may be gone
}

// clockSkew is how much the clocks of brokers may differ.
const clockSkew = time.Minute
