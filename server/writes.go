package server

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
)

// credentialKey is the user value of a write that holds the name of its user or token, even if that was rejected.
type credentialKey struct{}

// storesSamples reports whether a request is a write of a sender, and not a health check or a deletion.
func storesSamples(rc *fasthttp.RequestCtx, r *routing.Route) bool {
	return r.Group == groupWrite && (rc.IsPost() || rc.IsPut())
}

// recordWrite counts the outcome of a request if it is a write. A remote write request is one even at a wrong URL, or
// after a redirect has changed its method.
func (s *Server) recordWrite(rc *fasthttp.RequestCtx, r *routing.Route) {
	isRemoteWrite := writeoutcome.IsRemoteWrite(&rc.Request.Header)

	// The remaining routes with the role write serve a standby or a forwarding server, which have their own alerts.
	switch {
	case storesSamples(rc, r), r.Group == groupWrite && isRemoteWrite:
		credential, _ := rc.UserValue(credentialKey{}).(string)
		s.writes.Record(rc, credential, writeoutcome.Of(rc))
	case r.Role != auth.Write && isRemoteWrite, r.Group == groupOther && writeoutcome.IsMisdirected(rc):
		// An unknown path requires no credentials, so the sender has not been identified yet.
		id, _ := s.identify(&rc.Request.Header, rc.Conn(), r) // A rejected credential has a name too.
		s.writes.Record(rc, id.Name, writeoutcome.WrongURL)
	}
}

// RejectedSenders describes the senders whose writes keep being rejected: those that lose whole requests, those that lose
// some series, and those that must retry because of a quota. It is safe for concurrent use.
func (s *Server) RejectedSenders() (whole, partial, throttled []api.Notification) {
	for _, sender := range s.writes.Senders() {
		n := api.Notification{Text: sender.String(), Date: sender.Since().UTC(), Active: true}
		switch sender.Outcome() {
		case writeoutcome.Partial:
			partial = append(partial, n)
		case writeoutcome.Quota:
			throttled = append(throttled, n)
		default:
			whole = append(whole, n)
		}
	}
	return whole, partial, throttled
}
