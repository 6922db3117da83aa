package auth

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// maxRemovedTokens is the number of removed tokens whose names are remembered.
const maxRemovedTokens = 1024

// tokenUse is a token in effect, and the time at which it was last presented.
type tokenUse struct {
	Token
	sum      [sha256.Size]byte
	lastUsed *atomic.Int64 // Unix seconds, or 0; shared with the Authenticators before and after a reload
}

// addToken adds a valid token. It keeps the time of the token's last use in previous, which may be nil.
func (a *Authenticator) addToken(t Token, sum [sha256.Size]byte, previous *Authenticator) {
	use := &tokenUse{Token: t, sum: sum, lastUsed: new(atomic.Int64)}
	if duplicate := a.tokens[sum]; duplicate != nil {
		use.lastUsed = duplicate.lastUsed
	} else if previous != nil && previous.tokens[sum] != nil {
		use.lastUsed = previous.tokens[sum].lastUsed
	}

	a.tokens[sum] = use
	a.tokenList = append(a.tokenList, use)
}

// rememberRemovedTokens records the tokens that previous, which may be nil, accepted or remembered and that a lacks. A
// client that still presents one can then be named.
func (a *Authenticator) rememberRemovedTokens(previous *Authenticator) {
	if previous == nil {
		return
	}

	for _, candidates := range [][]*tokenUse{previous.tokenList, previous.removedTokens} {
		for _, t := range candidates {
			if a.tokens[t.sum] == nil && len(a.removedTokens) < maxRemovedTokens {
				a.removedTokens = append(a.removedTokens, t)
			}
		}
	}
}

// identifyToken returns the caller that has presented a token. known is false unless the token is or was configured.
func (a *Authenticator) identifyToken(secret string) (id Identity, known bool, err error) {
	sum := sha256.Sum256([]byte(secret))
	if t := a.tokens[sum]; t != nil {
		t.lastUsed.Store(a.clock.Now().Unix())
		id, err = a.unexpired(a.known[t.entry()])
		if err != nil {
			return id, true, fmt.Errorf("%.0w%w", ErrFormerToken, err)
		}
		return id, true, nil
	}

	for _, t := range a.removedTokens {
		if t.sum == sum {
			return Identity{Name: t.Name}, true, ErrFormerToken
		}
	}
	return Identity{}, false, nil
}

// lastUsedDesc identifies a token by its position, because a part of its hash would help to guess it.
func lastUsedDesc() *prometheus.Desc {
	return prometheus.NewDesc("strandline_token_last_used_timestamp_seconds",
		"Time at which a token was last presented to this process, in Unix seconds, or 0. position counts the tokens of a name from 1, in the order of the configuration.",
		[]string{"name", "position"}, nil)
}

func (a *Authenticator) collectTokenUse(ch chan<- prometheus.Metric) {
	desc := lastUsedDesc()
	positions := map[string]int{}
	for _, t := range a.tokenList {
		positions[t.Name]++
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(t.lastUsed.Load()), t.Name, strconv.Itoa(positions[t.Name]))
	}
}
