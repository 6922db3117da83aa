package auth

import (
	"context"
	"encoding/hex"
	"log/slog"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// credentialRecords is followed by the name of a node, which is empty for a standalone server.
const credentialRecords = SessionRecords + "credentials/"

var credentialTable = recordtable.JSON[nodeCredentials](credentialRecords)

// nodeCredentials records which users, tokens and mappings a node has accepted, so that their removal ends their sessions
// permanently. The signature of a session would otherwise be valid again once the same entry is restored. Its slice and its map
// are immutable.
type nodeCredentials struct {
	Listed []string `json:"listed"` // sorted; see entry.short
	// Removed has a cutoff for each removed credential, in Unix seconds. The sessions that expire up to then began before the
	// removal.
	Removed map[string]int64 `json:"removed,omitempty"`
}

// short identifies an entry in records.
func (e entry) short() string { return hex.EncodeToString(e[:8]) }

// sessionCredentials returns the sorted credentials that can have sessions. a may be nil.
func (a *Authenticator) sessionCredentials() (listed []string) {
	if a == nil {
		return nil
	}

	for e, id := range a.known {
		if id.source != external && !id.revoked {
			listed = append(listed, e.short())
		}
	}
	slices.Sort(listed)
	return listed
}

// UpdateCredentials ends the sessions of the credentials that this node has accepted before, even before a restart, and no longer
// does. Call it at startup and after each change of the Authenticator, which may be nil. It calls current under its lock, so
// that concurrent calls cannot apply an outdated one. StoreCredentials makes the result durable.
func (s *Sessions) UpdateCredentials(current func() *Authenticator) {
	s.mu.Lock()
	defer s.mu.Unlock()

	previous := s.recordsLocked().credentials[credentialRecords+s.node]
	if s.mu.own != nil {
		previous = *s.mu.own
	}
	s.mu.own = new(s.withListedLocked(previous, current().sessionCredentials()))

	select {
	case s.credentialsChanged <- struct{}{}:
	default:
	}
}

// withListedLocked returns the state of a node after it has changed to these credentials.
func (s *Sessions) withListedLocked(previous nodeCredentials, listed []string) nodeCredentials {
	removed := map[string]int64{}
	for credential, cutoff := range previous.Removed {
		if cutoff > s.clock.Now().Unix() { // Otherwise, its sessions have expired.
			removed[credential] = cutoff
		}
	}

	for _, credential := range previous.Listed {
		if _, isListed := slices.BinarySearch(listed, credential); !isListed {
			removed[credential] = s.nextExpiryLocked(credential)
		}
	}
	return nodeCredentials{Listed: listed, Removed: removed}
}

// removalsLocked returns the cutoff of a credential for each node that has removed it, by the key of the node's record.
func (s *Sessions) removalsLocked(credential string) map[string]int64 {
	cutoffs := map[string]int64{}
	for key, node := range s.recordsLocked().credentials {
		if cutoff, ok := node.Removed[credential]; ok {
			cutoffs[key] = cutoff
		}
	}

	// This node's latest removals may not be stored yet.
	if own := s.mu.own; own != nil && own.Removed[credential] > cutoffs[credentialRecords+s.node] {
		cutoffs[credentialRecords+s.node] = own.Removed[credential]
	}
	return cutoffs
}

// nextExpiryLocked returns the expiry of a session that begins now. It is after all cutoffs of the credential, even if the removal
// was within the same second, or on a node whose clock is ahead.
func (s *Sessions) nextExpiryLocked(credential string) int64 {
	expires := s.clock.Now().Add(SessionLife).Unix()
	for _, cutoff := range s.removalsLocked(credential) {
		expires = max(expires, cutoff+1)
	}
	return expires
}

// newExpiry returns the expiry of a new session, or ErrDenied if a reload has just removed its credential.
func (s *Sessions) newExpiry(e entry) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A sign-in that overlaps the removal must not get a session that is later than the cutoff.
	credential := e.short()
	if own := s.mu.own; own != nil && own.Removed[credential] != 0 && !slices.Contains(own.Listed, credential) {
		return 0, ErrDenied
	}
	return s.nextExpiryLocked(credential), nil
}

// wasRemoved reports whether the credential of a session was removed after the session began.
func (s *Sessions) wasRemoved(one session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	// One node with a broken configuration must not sign everybody out of the others. Two nodes confirm a removal, so that it
	// also applies to those that were down or have joined since. A standalone server may have become this cluster.
	cutoffs := s.removalsLocked(one.credential.short())
	for key, cutoff := range cutoffs {
		applies := len(cutoffs) > 1 || key == credentialRecords+s.node || key == credentialRecords
		if applies && one.expires <= cutoff {
			return true
		}
	}
	return false
}

// StoreCredentials keeps this node's record equal to the result of UpdateCredentials, until ctx is canceled. It retries
// failures, such as a missing quorum.
func (s *Sessions) StoreCredentials(ctx context.Context, log *slog.Logger) {
	failing := false
	for ctx.Err() == nil {
		err := s.storeCredentials(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("failed to store the list of credentials; retrying, so that the sessions of removed users stay invalid after a restart", "err", err)
		}
		failing = err != nil

		// A success is repeated too, because the records of a starting node can be outdated.
		retry, release := s.clock.After(expiryCheck)
		select {
		case <-ctx.Done():
		case <-s.credentialsChanged:
		case <-retry:
		}
		release()
	}
}

func (s *Sessions) storeCredentials(ctx context.Context) error {
	_, err := credentialTable.Update(ctx, s.store, credentialRecords+s.node, func(row *recordtable.Row[nodeCredentials]) (bool, error) {
		stored := row.Value
		row.Value = s.mergeOwn(stored)
		return !slices.Equal(stored.Listed, row.Value.Listed) || !maps.Equal(stored.Removed, row.Value.Removed), nil
	})
	return err
}

// mergeOwn adds the changes that this process has seen to the stored record of its node.
func (s *Sessions) mergeOwn(stored nodeCredentials) nodeCredentials {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.mu.own
	if own == nil {
		return stored
	}

	merged := s.withListedLocked(stored, own.Listed)
	for credential, cutoff := range own.Removed {
		if cutoff > s.clock.Now().Unix() {
			merged.Removed[credential] = max(merged.Removed[credential], cutoff)
		}
	}
	return merged
}
