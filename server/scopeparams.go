package server

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const (
	paramExtraLabel    = "extra_label"
	headerOrgID        = "X-Scope-OrgID"
	headerThanosTenant = "THANOS-TENANT"
	headerLabelPolicy  = "X-Prom-Label-Policy"

	// A scope is parsed before the request has a share of the read budget, so each source has fixed limits.
	maxScopeText   = 32 << 10
	maxScopeMemory = 4 << 20
)

var (
	errLargeScope = fmt.Errorf("it must have at most %d bytes, and its regular expressions must compile to at most %d", maxScopeText, maxScopeMemory)

	// tenantID matches the tenant IDs that Mimir accepts.
	tenantID = regexp.MustCompile(`^[-a-zA-Z0-9!_.*'()]+$`)
)

// paramScope returns the scope that the parameters extra_label and extra_filters[] of VictoriaMetrics specify.
// It removes them from the request, so that handlers need not know them. On writes, extra_label is left to
// the handler, because it sets a label.
func paramScope(rc *fasthttp.RequestCtx, r *routing.Route) (s *scope.Scope, err error) {
	take := func(name string) (values []string) {
		lists := []*fasthttp.Args{rc.QueryArgs()}
		if !r.HasRawBody() && (rc.IsPost() || rc.IsPut()) {
			lists = append(lists, rc.PostArgs())
		}
		for _, args := range lists {
			found := args.PeekMulti(name)
			if values == nil { // A proxy sets the URL, and must not be overridden by the client's form.
				values = texts(found)
			}
			if len(found) > 0 {
				args.Del(name)
			}
		}
		return values
	}
	// VictoriaMetrics joins both spellings in one union, with which a client can widen the filter of a proxy.
	for _, name := range []string{"extra_filters[]", "extra_filters"} {
		if filters := take(name); filters != nil {
			selectors, err := parseSelectors(filters)
			if err != nil {
				return nil, fmt.Errorf("invalid parameter %s: %w", name, err)
			}
			s = s.Narrow(scope.New(selectors[0], selectors[1:]...))
		}
	}
	if r.Role == auth.Write {
		return s, nil
	}
	var matchers []*labels.Matcher
	size := 0
	for _, label := range take(paramExtraLabel) {
		name, value, ok := strings.Cut(label, "=")
		if size += len(label); !ok || name == "" || !utf8.ValidString(label) || size > maxScopeText {
			return nil, fmt.Errorf("invalid parameter %s %.100q: expected name=value, with at most %d bytes in total", paramExtraLabel, label, maxScopeText)
		}
		matchers = append(matchers, equal(name, value))
	}
	if matchers != nil {
		s = s.Narrow(scope.New(matchers))
	}
	return s, nil
}

// headerScope returns the scope that the tenant headers of Mimir and Thanos and the label policies specify.
func (s *Server) headerScope(rc *fasthttp.RequestCtx, r *routing.Route) (*scope.Scope, error) {
	if err := checkScopeHeaders(&rc.Request.Header); err != nil {
		return nil, err
	}

	tenants, err := s.tenantsOf(rc, r.Role == auth.Write)
	if err != nil {
		return nil, err
	}
	if s.o.TenantLabel == "" { // The first tenant has all series; see admitFirstTenant.
		tenants = nil
	}

	policies, err := labelPolicies(&rc.Request.Header)
	if err != nil {
		return nil, fmt.Errorf("invalid header %s: %w", headerLabelPolicy, err)
	}
	if len(tenants) == 0 && len(policies) == 0 {
		return nil, nil
	} else if len(tenants) == 0 {
		tenants = slices.Collect(maps.Keys(policies))
	}
	var selectors [][]*labels.Matcher
	for _, tenant := range tenants {
		allowed := policies[tenant]
		if delete(policies, tenant); allowed == nil {
			allowed = [][]*labels.Matcher{nil}
		}
		for _, ms := range allowed {
			if s.o.TenantLabel != "" {
				ms = append(ms, equal(s.o.TenantLabel, tenant))
			}
			selectors = append(selectors, ms)
		}
	}
	if len(policies) > 0 { // Ignoring it would give unrestricted access after a typing error.
		return nil, fmt.Errorf("invalid header %s: it has a policy for a tenant that the request does not specify", headerLabelPolicy)
	}
	return scope.New(selectors[0], selectors[1:]...), nil
}

// checkScopeHeaders limits the size of the headers that specify a scope, before they are split into lists.
func checkScopeHeaders(h *fasthttp.RequestHeader) error {
	for _, name := range []string{headerOrgID, headerThanosTenant, headerLabelPolicy} {
		size := 0
		for _, value := range h.PeekAll(name) {
			size += len(value)
		}
		if size > maxScopeText {
			return fmt.Errorf("invalid header %s: it must have at most %d bytes", name, maxScopeText)
		}
	}
	return nil
}

// tenantsOf returns the distinct tenants in the headers of a request.
func (s *Server) tenantsOf(rc *fasthttp.RequestCtx, isWrite bool) ([]string, error) {
	values := append(texts(rc.Request.Header.PeekAll(headerOrgID)), texts(rc.Request.Header.PeekAll(headerThanosTenant))...)
	becomesLabel := s.o.TenantLabel != ""
	if !becomesLabel {
		values = slices.DeleteFunc(values, func(value string) bool { return value == "" })
	}

	values = slices.Compact(values)
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > 1 {
		return nil, fmt.Errorf("invalid tenant header: it has the conflicting values %.150q and %.150q", values[0], values[1])
	}

	tenants := slices.Compact(slices.Sorted(strings.SplitSeq(values[0], "|")))
	for _, t := range tenants {
		isValid := len(t) <= 150 && t != "." && t != ".." && tenantID.MatchString(t)
		if becomesLabel && !isValid {
			return nil, fmt.Errorf("invalid tenant header: %.150q is not 1 to 150 letters, digits or characters of !-_.*'()", t)
		}
	}
	if len(tenants) > 1 && isWrite {
		return nil, fmt.Errorf("invalid tenant header: a write requires one tenant, got %.150q", values[0])
	}
	return tenants, nil
}

// labelPolicies returns the selectors in X-Prom-Label-Policy by tenant. Each value of the header is a
// comma-separated list of tenant:selector, in which the selector is percent-encoded.
func labelPolicies(h *fasthttp.RequestHeader) (map[string][][]*labels.Matcher, error) {
	values := texts(h.PeekAll(headerLabelPolicy))
	if len(values) == 0 {
		return nil, nil
	}
	var tenants, policies []string
	for item := range strings.SplitSeq(strings.Join(values, ","), ",") {
		tenant, escaped, ok := strings.Cut(strings.TrimSpace(item), ":")
		policy, err := url.PathUnescape(escaped)
		if !ok || err != nil || !tenantID.MatchString(tenant) {
			return nil, fmt.Errorf("expected tenant:selector with a percent-encoded selector, got %.100q", item)
		}
		tenants, policies = append(tenants, tenant), append(policies, policy)
	}
	selectors, err := parseSelectors(policies)
	byTenant := map[string][][]*labels.Matcher{}
	for i, ms := range selectors {
		byTenant[tenants[i]] = append(byTenant[tenants[i]], ms)
	}
	return byTenant, err
}

func parseSelectors(list []string) ([][]*labels.Matcher, error) {
	size, memory := 0, int64(0)
	for _, text := range list {
		if size += len(text); size > maxScopeText {
			return nil, errLargeScope
		}
		if memory += query.ParsedBytes(text); memory > maxScopeMemory {
			return nil, errLargeScope
		}
	}
	return query.NewParser(&query.Options{}).ParseMetricSelectors(list)
}

func equal(name, value string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchEqual, name, value) // Only a regular expression can be invalid.
}

// texts copies values that fasthttp reuses. It returns nil if there are none.
func texts(values [][]byte) (list []string) {
	for _, v := range values {
		list = append(list, string(v))
	}
	return list
}
