package server

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
	"golang.org/x/net/publicsuffix"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/writeoutcome"
)

// checkHost prevents DNS rebinding: a stranger's domain can resolve to this server, and a browser then gives the pages of
// that domain full access to it. inProcess means that the request comes from the handler of an embedding program.
func (s *Server) checkHost(h *fasthttp.RequestHeader, r *routing.Route, inProcess bool) *rejection {
	hosts := *s.hosts.Load()

	// A rebound page has no credentials, neither for this server nor for the sign-in of an embedding program.
	isProtected := s.auth.Load() != nil || inProcess
	mustCheck := len(hosts) > 0 || !isProtected && mayBeFromBrowser(h, r)
	if !mustCheck || r.Group == groupHealth {
		return nil
	}

	name := hostName(string(h.Host()))
	if s.isAllowedName(name, hosts) {
		// A proxy can replace Host with the address of this server, and report the name that the browser has used.
		forwarded, _, _ := strings.Cut(string(h.Peek("X-Forwarded-Host")), ",")
		name = hostName(forwarded)
		if isProtected || name == "" || s.isAllowedName(name, hosts) {
			return nil
		}
	}

	why := &rejection{code: fasthttp.StatusMisdirectedRequest, kind: "forbidden",
		text: fmt.Sprintf("the host name %.256q is not allowed; if it belongs to this server, add it to the setting hosts", name)}
	if r.Role == auth.Write {
		why.makeRetryable(writeoutcome.WrongURL)
	}
	return why
}

func (s *Server) isAllowedName(name string, hosts []string) bool {
	isListed := func(host string) bool { return name != "" && hostName(host) == name }
	return isPrivateName(name) || slices.ContainsFunc(hosts, isListed) || slices.ContainsFunc(s.ownHosts, isListed)
}

// mayBeFromBrowser reports whether a web page may have sent a request. Browsers always send Host, and they send Origin
// with every method except GET and HEAD. Senders and Grafana's queries therefore work under any name.
func mayBeFromBrowser(h *fasthttp.RequestHeader, r *routing.Route) bool {
	if len(h.Host()) == 0 {
		return false
	}

	// Administration does not rely on Origin, which a proxy can remove.
	isWriteOrQuery := r.Role == auth.Write || r.Role == auth.Read
	return !isWriteOrQuery || h.IsGet() || h.IsHead() || len(h.Peek("Origin")) > 0
}

// hostName returns the lowercase name in a Host header. It omits the port, which a proxy may change.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimRight(host, "."))
}

// isPrivateName reports whether a stranger cannot register a name. That applies to IP addresses, to single labels such as
// Docker's service names, and to names outside the public top-level domains, such as Kubernetes' service.namespace.svc.
func isPrivateName(name string) bool {
	if _, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return true
	}

	switch {
	case !strings.Contains(name, "."):
		return name != ""
	case strings.HasSuffix(name, ".cluster.local"), strings.HasSuffix(name, ".home.arpa"):
		return true
	case strings.HasSuffix(name, ".local"): // Any device on the network can claim such a name with multicast DNS.
		return false
	case strings.HasSuffix(name, ".example"): // It stands for a public domain, so examples must behave like one.
		return false
	}

	// For a top-level domain that is not on the list, the result is that single label.
	suffix, isICANN := publicsuffix.PublicSuffix(name)
	return !isICANN && !strings.Contains(suffix, ".")
}
