package kinesisfake

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// ownAccount is the account of new streams and of callers without an assumed role.
const ownAccount = "000000000000"

// maxSkew is the clock skew that AWS tolerates in a signature.
const maxSkew = 5 * time.Minute

// session is a temporary credential issued by AssumeRole.
type session struct {
	account string
	expires time.Time
}

// AddRole creates a role that can be assumed with externalID. The server also acts as the STS
// endpoint.
func (s *Server) AddRole(arn, externalID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roles[arn] = externalID
}

// ExpireSessions immediately expires all assumed-role sessions.
func (s *Server) ExpireSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, old := range s.sessions {
		s.sessions[key] = session{account: old.account}
	}
}

// SetAccount moves a stream to another account and returns its new ARN. Access by name then
// requires a role in that account.
func (s *Server) SetAccount(stream, account string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[stream].account = account
	return s.streams[stream].arn()
}

// SetSkew offsets the clock that validates signatures by d.
func (s *Server) SetSkew(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skew = d
}

// FailAlways makes every call of an operation fail with code, or succeed again if code is "". For
// SubscribeToShard it also ends active subscriptions.
func (s *Server) FailAlways(operation, code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failing[operation] = code
	s.signal()
}

// admit counts and authenticates a call and applies injected faults. It returns the caller's
// account.
func (s *Server) admit(operation string, r *http.Request) (account string, err error) {
	s.calls[operation]++
	signed, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	switch late := time.Now().Add(s.skew).Sub(signed); {
	case err != nil:
	case late > maxSkew:
		return "", apiErrorf("InvalidSignatureException", "Signature expired: it was made %v ago", late.Round(time.Minute))
	case late < -maxSkew:
		return "", apiErrorf("InvalidSignatureException", "Signature not yet current: it is %v early", -late.Round(time.Minute))
	}
	account = ownAccount
	_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	key, _, _ = strings.Cut(key, "/")
	if role, ok := s.sessions[key]; ok {
		if account = role.account; time.Now().After(role.expires) {
			return "", apiErrorf("ExpiredTokenException", "The security token included in the request is expired")
		}
	}
	if code := s.failing[operation]; code != "" {
		return "", apiErrorf(code, "injected")
	}
	if codes := s.faults[operation]; len(codes) > 0 {
		s.faults[operation] = codes[1:]
		return "", apiErrorf(codes[0], "injected")
	}
	return account, nil
}

// address resolves the stream that a request body names. Access by name requires that the caller's
// account owns the stream. For access by ARN, address returns the body with StreamName added.
func (s *Server) address(body json.RawMessage, account string) (json.RawMessage, error) {
	var in struct{ StreamName, StreamARN, NextToken, ShardIterator string }
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, err
	}
	if in.StreamARN == "" {
		var token struct{ Stream string }
		if decodeToken(in.ShardIterator, &token) {
			in.StreamName = token.Stream
		}
		if st := s.streams[in.StreamName]; st != nil && st.account != account {
			return nil, apiErrorf("ResourceNotFoundException", "Stream %s under account %s not found.", st.name, account)
		}
		return body, nil
	}
	_, name, _ := strings.Cut(in.StreamARN, ":stream/")
	if st := s.streams[name]; st == nil || st.arn() != in.StreamARN {
		return nil, apiErrorf("ResourceNotFoundException", "Stream %s not found.", in.StreamARN)
	}
	if in.NextToken != "" || in.StreamName != "" {
		return body, nil
	}
	_, fields, _ := strings.Cut(string(body), "{")
	return fmt.Appendf(nil, `{"StreamName":%q,%s`, name, fields), nil
}

// assumeRole implements the STS AssumeRole call.
func (s *Server) assumeRole(w http.ResponseWriter, r *http.Request) {
	arn, externalID := r.FormValue("RoleArn"), r.FormValue("ExternalId")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls["AssumeRole"]++
	want, known := s.roles[arn]
	if !known || want != externalID || s.failing["AssumeRole"] != "" {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>")
		return
	}
	key := fmt.Sprintf("SESSION%d", len(s.sessions))
	s.sessions[key] = session{account: strings.Split(arn, ":")[4], expires: time.Now().Add(time.Hour)}
	fmt.Fprintf(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
		"<SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>",
		key, s.sessions[key].expires.UTC().Format(time.RFC3339))
}
