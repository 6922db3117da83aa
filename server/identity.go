package server

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"net"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/influxhttp"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
)

// identify returns the caller by its session, its credentials or its client certificate, in this order.
func (s *Server) identify(h *fasthttp.RequestHeader, c net.Conn, r *routing.Route) (auth.Identity, error) {
	a := s.auth.Load()
	if a == nil {
		return auth.Identity{Role: auth.Admin}, nil
	}
	if id, err := s.signedIn(a, h); err == nil {
		return id, nil
	}
	header := credentials(h, r)
	// A browser also presents its certificate for the requests of other sites.
	origin := h.Peek("Origin")
	mayUseCertificate := len(origin) == 0 || s.isOwnOrigin(origin, h) || isPlainRead(r)
	if cert := clientCertificate(c); cert != nil && header == "" && mayUseCertificate && a.AcceptsCertificates() {
		return a.IdentifyCertificate(cert)
	}
	return a.Identify(header)
}

// isPlainRead reports whether a route changes nothing, and a browser shows its responses to another site only with
// CORS. That does not apply to WebSockets. Proxies such as that of Perses forward the Origin of their own page.
func isPlainRead(r *routing.Route) bool { return r.Role == auth.Read && r.Group != groupLive }

// clientCertificate returns the verified certificate of a connection, or nil. c may be nil.
func clientCertificate(c net.Conn) *x509.Certificate {
	conn, ok := c.(*secured)
	if !ok {
		return nil
	}
	if chains := conn.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}

// checkRole returns a rejection if identifying the caller has failed with err, or if the caller lacks the role.
func checkRole(id auth.Identity, err error, need auth.Role) *rejection {
	switch {
	case errors.Is(err, auth.ErrGuessed): // Remote write senders drop their data on 4xx.
		return &rejection{code: fasthttp.StatusServiceUnavailable, kind: "unavailable", text: err.Error(), name: id.Name,
			outcome: writeoutcome.Unauthorized}
	case errors.Is(err, auth.ErrUnavailable):
		return &rejection{code: fasthttp.StatusServiceUnavailable, kind: "unavailable", text: err.Error(), name: id.Name}
	case errors.Is(err, auth.ErrNoMapping), errors.Is(err, auth.ErrNotMember):
		return &rejection{code: fasthttp.StatusForbidden, kind: "forbidden", text: err.Error(), name: id.Name}
	case err != nil:
		return &rejection{code: fasthttp.StatusUnauthorized, kind: "unauthorized", text: err.Error(), name: id.Name}
	case !id.Role.Allows(need):
		return &rejection{code: fasthttp.StatusForbidden, kind: "forbidden", text: "this request requires the " + string(need) + " role", name: id.Name}
	}
	return nil
}

// retryKnownSender makes the rejection of a sender retryable if err shows that its credentials are genuine. It then keeps
// its samples until the server's settings are corrected.
func retryKnownSender(why *rejection, err error) {
	switch {
	case errors.Is(err, auth.ErrFormerToken):
		why.makeRetryable(writeoutcome.Unauthorized)
	case errors.Is(err, auth.ErrNoMapping):
		why.makeRetryable(writeoutcome.Forbidden)
	}
}

// credentials returns the Authorization header. If there is none, it returns the equivalent of the
// credentials in the parameters of an InfluxDB request or in the subprotocols of a WebSocket.
func credentials(h *fasthttp.RequestHeader, r *routing.Route) string {
	header := h.Peek("Authorization")
	if len(header) == 0 && r.Role == auth.Write {
		return influxCredentials(h)
	}
	if len(header) > 0 || r.Group != groupLive || !strings.EqualFold(string(h.Peek("Upgrade")), "websocket") {
		return string(header)
	}
	var protocols []string
	for _, p := range h.PeekAll("Sec-WebSocket-Protocol") {
		protocols = append(protocols, string(p))
	}
	return auth.Authorization(protocols)
}

// influxCredentials converts the parameters u and p of an InfluxDB path to an Authorization header.
// Without a user name, p is a token.
func influxCredentials(h *fasthttp.RequestHeader) string {
	path, query, _ := bytes.Cut(h.RequestURI(), []byte("?"))
	if !influxhttp.IsPath(string(path)) {
		return ""
	}
	var args fasthttp.Args
	args.ParseBytes(query)
	user, password := string(args.Peek("u")), string(args.Peek("p"))
	switch {
	case user != "":
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	case password != "":
		return "Bearer " + password
	}
	return ""
}
