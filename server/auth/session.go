package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal/clock"
)

// SessionLife is the maximum length of a session.
const SessionLife = 30 * 24 * time.Hour

// SessionRecords is what the keys of all records of Sessions begin with.
const SessionRecords = "auth/session/"

const (
	keyRecord    = SessionRecords + "key"
	endedRecords = SessionRecords + "ended/" // and the entry: one for each user or token
	// mostEnded bounds the sessions that a record names one by one.
	mostEnded = 100
	// expiryCheck is how often Watch tells that sessions may have expired.
	expiryCheck = 10 * time.Second
)

var (
	keyTable   = recordtable.Raw[[]byte](keyRecord)
	endedTable = recordtable.JSON[ended](endedRecords)
)

// Store holds the signing key and the sessions that have ended.
type Store model.WatchableRecordStore

// Sessions makes the tokens that stand in for a secret in a browser, and checks them. A token is
// signed with a key that is a record, and with the hash of the secret that it stands for: each
// node can check it by itself, and who has only the records, or only the settings, can make none.
// Nothing is stored of a session until somebody ends it. Safe for concurrent use.
type Sessions struct {
	store Store
	clock clock.Clock
	node  string
	stop  func()

	credentialsChanged chan struct{}

	mu struct {
		sync.Mutex
		changed <-chan struct{}
		kept    records
		own     *nodeCredentials // nil before UpdateCredentials
	}
}

// records are those of a store, decoded.
type records struct {
	key   []byte // nil: nobody has needed it yet
	ended map[string]ended

	credentials map[string]nodeCredentials
}

// ended holds when the sessions that were ended would have expired, in Unix seconds by id. Under ""
// is the time up to which all expire that are ended without being named.
type ended map[string]int64

// session is what a token says.
type session struct {
	id      [16]byte
	expires int64 // Unix seconds: the start plus SessionLife
	// shortBy is not in the token, so that a new session length applies to existing sessions.
	shortBy time.Duration
	// account has the revocations. It is that of the first matching mapping, whichever team a request chooses.
	account entry
	// credential is the user, the token or the first matching mapping.
	credential entry
}

const (
	saidSize = 16 + 8 // of a session in a token
	// In the token of a provider's user, the length of the subject, the subject and the name follow.
	tokenSize = saidSize + sha256.Size
)

// NewSessions returns the sessions of a store. node is empty on a standalone server. A nil clock selects the system clock.
func NewSessions(store Store, node string, c clock.Clock) *Sessions {
	if c == nil {
		c = clock.Real{}
	}
	s := &Sessions{store: store, clock: c, node: node, credentialsChanged: make(chan struct{}, 1)}
	s.mu.changed, s.stop = store.WatchRecords(SessionRecords)
	s.mu.kept = s.read()
	return s
}

// Close ends the watch of the store.
func (s *Sessions) Close() { s.stop() }

// Prepare makes the key that signs tokens, if there is none: a cluster can't later, without a majority.
func (s *Sessions) Prepare(ctx context.Context) error {
	_, err := s.key(ctx)
	return err
}

// Watch calls ended whenever sessions may have ended, until ctx does: Holds tells which.
func (s *Sessions) Watch(ctx context.Context, ended func()) {
	changed, stop := endedTable.Watch(s.store)
	defer stop()
	for {
		expired, release := s.clock.After(expiryCheck)
		select {
		case <-ctx.Done():
			release()
			return
		case <-changed:
			s.reread()
		case <-expired:
		}
		release()
		ended()
	}
}

// Name tells the servers apart that a browser finds on one host, whatever their ports: it is the
// same for all nodes of a cluster, and another for another store. Empty: nobody can have signed in.
func (s *Sessions) Name() string {
	key := s.records().key
	if key == nil {
		return ""
	}
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

// TeamsSeparator precedes the optional second part of a session token, which has the teams that the user can
// choose. The first part is also valid alone, and is all that earlier releases accept.
const TeamsSeparator = "."

// Open begins a session for a user, a token or the result of FinishLogin, and returns its token. It fails
// with ErrDenied for a JWT or certificate, which the session could outlive.
func (s *Sessions) Open(ctx context.Context, who Identity) (string, error) {
	var user []byte
	if who.source != local {
		if who.expires != 0 {
			return "", fmt.Errorf("%w: a JWT cannot be used to sign in", ErrDenied)
		}
		user = append([]byte{byte(len(who.Subject))}, who.Subject+who.Name...)
	}
	key, err := s.key(ctx)
	if err != nil {
		return "", err
	}
	expires, err := s.newExpiry(who.entry)
	if err != nil {
		return "", err
	}

	var id [16]byte
	rand.Read(id[:])
	b := binary.BigEndian.AppendUint64(id[:], uint64(expires))
	signature := signSession(key, &who, b, user)
	token := base64.RawURLEncoding.EncodeToString(slices.Concat(b, signature, user))
	if who.matches != nil && who.entry == who.matches.entries[0] {
		token += TeamsSeparator + proveMatches(key, signature, who.matches)
	}
	return token, nil
}

// Identify recognises who began the session of a token, or fails with ErrDenied: the session is
// over, or a does not list the user or token with the same secret, or the mapping.
func (s *Sessions) Identify(a *Authenticator, token string) (Identity, error) {
	token, proofs, _ := strings.Cut(token, TeamsSeparator)
	b, err := base64.RawURLEncoding.Strict().DecodeString(token)
	key := s.records().key
	if err != nil || len(b) < tokenSize || key == nil {
		return Identity{}, ErrDenied
	}
	said, signature, user := b[:saidSize], b[saidSize:tokenSize], b[tokenSize:]
	from := local
	if len(user) > 0 {
		from = signInProvider
	}
	for _, who := range a.known { // a handful; to say which would tell something of the secret
		if who.source != from || !hmac.Equal(signature, signSession(key, &who, said, user)) {
			continue
		}
		if from == signInProvider {
			end := min(1+int(user[0]), len(user))
			who.Subject, who.Name = string(user[1:end]), string(user[end:])
			who.matches = provenMatches(key, signature, who.entry, a.signIn.mappings, proofs)
		}
		who.session = session{[16]byte(said), int64(binary.BigEndian.Uint64(said[16:])), SessionLife - a.SessionLength(who), who.account(), who.entry}
		if _, err := a.unexpired(who); err == nil && s.Holds(who) {
			return who, nil
		}
	}
	return Identity{}, ErrDenied
}

// SessionLength returns how long a session of the caller lasts.
func (a *Authenticator) SessionLength(id Identity) time.Duration { return a.sessionLengths[id.source] }

// Holds reports whether the session of an identity is still valid. It is true for an identity without a session.
func (s *Sessions) Holds(who Identity) bool {
	if !who.InSession() {
		return true
	}
	if s.wasRemoved(who.session) {
		return false
	}

	gone := s.records().ended[recordOf(who)]
	_, named := gone[who.session.text()]
	return !named && who.session.expires > max(gone[""], s.clock.Now().Add(who.session.shortBy).Unix())
}

// End revokes the session of an identity on all nodes.
func (s *Sessions) End(ctx context.Context, who Identity) error {
	err := recordtable.Retry(ctx, func() error {
		if !who.InSession() || !s.Holds(who) {
			return nil
		}
		return s.store.ChangeRecords(ctx, s.revocation(who))
	})
	if err != nil {
		return fmt.Errorf("failed to revoke the session: %w", err)
	}
	return nil
}

// revocation returns the change that revokes a session. It also removes expired revocations.
func (s *Sessions) revocation(who Identity) *model.RecordChange {
	now := s.clock.Now().Unix()
	own := model.Guard{Key: recordOf(who)}
	revoked := ended{}
	c := &model.RecordChange{}
	for _, row := range endedTable.List(s.store) {
		maps.DeleteFunc(row.Value, func(_ string, expires int64) bool { return expires <= now })
		if row.Key == own.Key {
			own.Rev = row.Rev
			maps.Copy(revoked, row.Value)
		} else if len(row.Value) == 0 {
			c.Guards = append(c.Guards, model.Guard{Key: row.Key, Rev: row.Rev})
			c.Changes = append(c.Changes, model.Change{Key: row.Key, Delete: true})
		}
	}
	revoked[who.session.text()] = who.session.expires
	if len(revoked) > mostEnded { // This also revokes all older sessions of the user.
		revoked = ended{"": slices.Max(slices.Collect(maps.Values(revoked)))}
	}
	put, _ := endedTable.Put(own.Key, revoked) // It has only numbers and strings.
	c.Guards = append(c.Guards, own)
	c.Changes = append(c.Changes, put)
	return c
}

// key returns the key that signs tokens, and creates it if no node has done so.
func (s *Sessions) key(ctx context.Context) ([]byte, error) {
	if key := s.records().key; key != nil {
		return key, nil
	}
	return keyTable.Update(ctx, s.store, keyRecord, func(row *recordtable.Row[[]byte]) (bool, error) {
		if row.Rev != 0 {
			return false, nil
		}
		row.Value = make([]byte, sha256.Size)
		rand.Read(row.Value)
		return true, nil
	})
}

// records returns what the store holds now.
func (s *Sessions) records() records {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordsLocked()
}

func (s *Sessions) recordsLocked() records {
	select {
	case <-s.mu.changed:
		s.mu.kept = s.read()
	default:
	}
	return s.mu.kept
}

// reread is for who was told of a change before the channel that records looks at.
func (s *Sessions) reread() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.kept = s.read()
}

func (s *Sessions) read() records {
	kept := records{key: keyTable.Get(s.store, keyRecord).Value, ended: map[string]ended{}}
	for _, row := range endedTable.List(s.store) {
		kept.ended[row.Key] = row.Value
	}

	kept.credentials = map[string]nodeCredentials{}
	for _, row := range credentialTable.List(s.store) {
		kept.credentials[row.Key] = row.Value
	}
	return kept
}

func recordOf(who Identity) string {
	return endedRecords + who.session.account.short()
}

func (s session) text() string { return base64.RawURLEncoding.EncodeToString(s.id[:]) }

// signSession uses another entry for a user or token with a scope or team. An older node, which can list the
// same secret only without them, then rejects the session.
func signSession(key []byte, who *Identity, said, user []byte) []byte {
	e := who.entry
	if who.source == local && (who.Scope != nil || who.Team != "") {
		e = entryOf("scoped", "", string(e[:]))
	}
	return sign(key, e, slices.Concat(said, user))
}

// sign needs the entry, which stands for the hash of the secret.
func sign(key []byte, e entry, said []byte) []byte {
	m := hmac.New(sha256.New, key)
	m.Write(e[:])
	m.Write(said)
	return m.Sum(nil)
}
