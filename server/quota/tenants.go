package quota

import (
	"crypto/sha256"
	"maps"
)

// AnyTenant is the name whose limits apply separately to each tenant that has none of its own.
const AnyTenant = "*"

// SetTenantLimits replaces the maximum number of samples per second of each tenant, and of AnyTenant.
func (q *Quotas) SetTenantLimits(samples map[string]float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.tenantLimits = maps.Clone(samples)
	maps.DeleteFunc(q.mu.by, func(_ [32]byte, a *account) bool { return a.tenant != "" && q.tenantLocked(a.tenant) == nil })
}

// HasTenantLimits reports whether the samples of any tenant are limited.
func (q *Quotas) HasTenantLimits() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.mu.tenantLimits) > 0
}

// tenantLocked returns nil if a tenant has no limit.
func (q *Quotas) tenantLocked(name string) *Caller {
	limit, ok := q.mu.tenantLimits[name]
	if !ok {
		limit, ok = q.mu.tenantLimits[AnyTenant]
	}
	if !ok || name == "" {
		return nil
	}
	return &Caller{ID: sha256.Sum256([]byte("tenant\x00" + name)), Name: "tenant:" + name, Limits: Limits{Samples: limit}, tenant: name}
}

// Tenant returns the caller that is charged for the writes of a tenant.
func (q *Quotas) Tenant(name string) *Caller {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.tenantLocked(name); c != nil {
		return c
	}
	return &Caller{}
}

// TenantSamples returns the total number of samples that this node has stored for each tenant that is listed, and
// for each other one with a limit that has been active recently.
func (q *Quotas) TenantSamples() map[string]int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	totals := map[string]int64{}
	for name := range q.mu.tenantLimits {
		if name != AnyTenant {
			totals[name] = 0
		}
	}
	for _, a := range q.mu.by {
		if a.tenant != "" {
			totals[a.tenant] = a.stored
		}
	}
	return totals
}

// ChargeTenant charges a tenant for samples that another node has stored.
func (q *Quotas) ChargeTenant(name string, samples int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.tenantLocked(name); c != nil {
		q.accountLocked(c).samples.take(float64(samples))
	}
}
