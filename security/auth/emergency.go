package auth

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"time"
)

// EmergencyUser is the user name for emergency (break-glass) access.
const EmergencyUser = "emergency"

// MaxEmergencyTime is the maximum lifetime of an emergency file.
const MaxEmergencyTime = 24 * time.Hour

// emergencyFile is the content of the break-glass credentials file, which grants full access at the
// process that reads it. Being able to write the file is sufficient authorization: such a user
// could also read the cluster secret, and use it without leaving a trace.
type emergencyFile struct {
	Verifier string    `json:"verifier"`
	Until    time.Time `json:"until"`
}

// WriteEmergency enables emergency access until the given time and returns EmergencyUser's
// password. Removing the file disables access and ends its sessions.
func WriteEmergency(path string, until time.Time) (password string, err error) {
	password = rand.Text()
	verifier, err := NewVerifier(password)
	if err != nil {
		return "", err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(emergencyFile{verifier, until}), f.Close()); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return password, nil
}

// emergency reads the emergency file if it is unexpired and writable only by its owner.
func (g *Gate) emergency() (e emergencyFile, ok bool) {
	f, err := os.Open(g.providers().EmergencyFile)
	if err != nil {
		return e, false
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || st.Mode().Perm()&0o022 != 0 && runtime.GOOS != "windows" {
		return e, false
	}
	if json.NewDecoder(io.LimitReader(f, 4096)).Decode(&e) != nil {
		return e, false
	}
	left := e.Until.Sub(g.now())
	return e, left > 0 && left <= MaxEmergencyTime && e.Verifier != ""
}
