package quota

import "crypto/sha256"

// SetTenantLimits replaces the maximum number of samples per second of each tenant.
func (q *Quotas) SetTenantLimits(samples map[string]float64) {
	tenants := map[string]*Caller{}
	for name, limit := range samples {
		tenants[name] = &Caller{ID: sha256.Sum256([]byte("tenant\x00" + name)), Name: "tenant:" + name, Limits: Limits{Samples: limit}}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for name, c := range q.mu.tenants {
		if tenants[name] == nil {
			delete(q.mu.by, c.ID)
		}
	}
	q.mu.tenants = tenants
}

// Tenant returns the caller that is charged for the writes of a tenant. It must not be modified.
func (q *Quotas) Tenant(name string) *Caller {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.mu.tenants[name]; c != nil {
		return c
	}
	return &Caller{}
}

// TenantSamples returns, for each tenant with a limit, the total number of samples that this node has stored.
func (q *Quotas) TenantSamples() map[string]int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	totals := map[string]int64{}
	for name, c := range q.mu.tenants {
		totals[name] = q.accountLocked(c).stored
	}
	return totals
}

// ChargeTenant charges a tenant for samples that another node has stored.
func (q *Quotas) ChargeTenant(name string, samples int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.mu.tenants[name]; c != nil {
		q.accountLocked(c).samples.take(float64(samples))
	}
}
