package auth

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/internal/openid"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

// Errors of this package.
var (
	// ErrDenied: the credentials are missing or wrong. 401.
	ErrDenied = errors.New("credentials are missing or invalid")
	// ErrFormerToken is the ErrDenied of a token that has expired, or has been removed or revoked. 401, or 503 for a write.
	ErrFormerToken = fmt.Errorf("%w", ErrDenied)
	// ErrGuessed: too many passwords were tried for a name; nobody has looked at this one. 503.
	ErrGuessed = errors.New("too many failed sign-in attempts for this user name; retry later")
	// ErrNoMapping means that a provider or CA has authenticated the client, but no Mapping matches it. 403.
	ErrNoMapping = errors.New("no mapping grants access to this subject or its groups")
	// ErrUnavailable means that a provider is needed to check the credentials, and is not available. 503.
	ErrUnavailable = openid.ErrUnavailable
	// ErrBadOptions: a role, hash or name in Options can't be used.
	ErrBadOptions = errors.New("invalid access settings")
)

// Role is what a caller may do. Admin includes the others.
type Role string

// The roles.
const (
	Read  Role = "read"
	Write Role = "write"
	Admin Role = "admin"
	// Editor includes Read, and can change dashboards, silences and subscriptions within its scope.
	Editor Role = "editor"
)

// Allows reports whether r covers need.
func (r Role) Allows(need Role) bool { return r == need || r == Admin || r == Editor && need == Read }

// Covered returns all roles that r covers.
func (r Role) Covered() []Role {
	return slices.DeleteFunc([]Role{Read, Write, Editor, Admin}, func(need Role) bool { return !r.Allows(need) })
}

// User is a name with the bcrypt hash of its password.
type User struct {
	Name, Hash string
	Role       Role
	Limits     quota.Limits
	Team       string       // owns what is stored with it; may be empty
	Scope      *scope.Scope // nil: that of the team, or all series
	Everything bool         // confirms that Scope is meant to be nil
}

func (u *User) entry() entry { return entryOf("user", u.Name, u.Hash) }

// Token is a bearer token's SHA-256 in hex; Name is for the audit log.
type Token struct {
	Name, Hash string
	Role       Role
	Limits     quota.Limits
	Team       string       // owns what is stored with it; may be empty
	Scope      *scope.Scope // nil: that of the team, or all series
	Everything bool         // confirms that Scope is meant to be nil
	Expires    time.Time    // zero: never
	// Revoked rejects the token and its sessions. The entry still defines its team, so the stored work of the team continues.
	Revoked bool
}

func (t *Token) entry() entry { return entryOf("token", "", strings.ToLower(t.Hash)) }

// Options lists who may call. With none, no request is let in.
type Options struct {
	Users  []User
	Tokens []Token
	Clock  clock.Clock // nil: the machine's

	// Teams defines teams. A credential can also name another team, if it has a scope or Teams is empty.
	Teams []Team
	// TenantLabel is the label that separates tenants, if there is one.
	TenantLabel string

	Providers    []Provider
	Certificates []Mapping // of client certificates
	// SessionLength applies to the sessions of users and tokens, and ProviderSessionLength to those of a
	// provider. The defaults are SessionLife, which is also the maximum, and 8 hours.
	SessionLength, ProviderSessionLength time.Duration
	// Previous is the Authenticator that is being replaced, if any. The keys of its providers are kept, so
	// that JWTs stay valid across a reload while a provider is down. So are the times at which its tokens were used.
	Previous *Authenticator
	Logger   *slog.Logger // nil: discard
}

// Identity is a recognised caller. The zero value is nobody.
type Identity struct {
	Name    string
	Role    Role
	Limits  quota.Limits
	Team    string
	Scope   *scope.Scope // of the credential and its team; scope.Of returns the one that a request must enforce
	Subject string       // at the provider or in the certificate; empty for users and tokens
	entry   entry
	source  source
	mapping string  // see Author.Mapping
	expires int64   // Unix seconds; 0: never
	session session // zero: the secret itself was shown

	everything bool         // see User.Everything
	revoked    bool         // see Token.Revoked
	matches    *matches     // nil if only one mapping matches, or none; see Authenticator.Choices
	membership *membership  // nil unless an Authenticator has returned the identity
	narrowing  *scope.Scope // see Narrow
}

// IdentityKey is the context key of an Identity. A server sets it as a user value of a fasthttp.RequestCtx.
type IdentityKey struct{}

// Of returns the caller of a request, or the zero Identity.
func Of(ctx context.Context) Identity {
	id, _ := ctx.Value(IdentityKey{}).(Identity)
	return id
}

// Caller returns the account that is charged for the caller's requests.
func (i Identity) Caller() *quota.Caller {
	if i.membership != nil && i.membership.sharesLimits {
		return i.membership.team.caller()
	}
	return &quota.Caller{ID: i.account(), Name: i.Name, Limits: i.Limits}
}

// account distinguishes the subjects that share a mapping.
func (i Identity) account() entry {
	if i.source == local {
		return i.entry
	}
	return entryOf("subject", string(i.entry[:]), i.Subject)
}

// UserID identifies the person behind a caller, whichever team they choose and after their password has changed. Each token counts
// as another person. It is empty for an unknown caller, and if a is nil.
func (a *Authenticator) UserID(id Identity) string {
	if a == nil || id.entry == (entry{}) {
		return ""
	}
	if id.source != local {
		return entryOf("subject", "", id.Subject).short()
	}
	if user := a.users[id.Name]; user.entry() == id.entry {
		return entryOf("name", id.Name, "").short()
	}
	return id.entry.short()
}

// InSession reports whether a session's token was shown, and not the secret.
func (i Identity) InSession() bool { return i.session != session{} }

// entry stands for a user or a token together with the hash of its secret, or for a mapping.
type entry [sha256.Size]byte

func entryOf(kind, name, hash string) entry {
	return sha256.Sum256([]byte(kind + "\x00" + name + "\x00" + hash))
}

const (
	// maxCached bounds the successful checks that are remembered, and the failed ones.
	maxCached = 1024
	// Of the passwords tried for a name freeGuesses are looked at, and then one each guessEvery.
	freeGuesses = 20
	guessEvery  = 5 * time.Second
)

// Authenticator recognises callers by their Authorization header.
type Authenticator struct {
	users    map[string]User
	nobody   User // whose hash stands in for that of an unknown user
	tokens   map[[sha256.Size]byte]*tokenUse
	known    map[entry]Identity
	teams    map[string]*team    // by ID, including the empty one
	claims   map[string][]string // see SharedSelectors
	operator *Access

	tokenList     []*tokenUse // in the order of Options.Tokens
	removedTokens []*tokenUse // by earlier reloads, the latest first

	teamIDs      map[string]string // by the name and the ID of each team in Options.Teams
	removedTeams map[string]bool   // by ID

	providers      map[string]*provider // by issuer
	signIn         *provider            // nil without single sign-on
	certificates   []mapping
	sessionLengths map[source]time.Duration

	clock clock.Clock
	key   [32]byte // of the caches: random, so that their entries tell nothing
	// guesses limits those of names, which share them: by the first byte of their keyed hashes.
	guesses [256]*rate.Limiter
	mu      struct {
		sync.Mutex
		good map[[sha256.Size]byte]Identity
		jwts map[[sha256.Size]byte]Identity
		bad  map[[sha256.Size]byte]struct{}

		accesses     map[Owner]*Access
		storedOwners []*Owner // see SetStoredOwners
	}
}

// New returns an Authenticator. It reports all invalid options at once. Each error wraps ErrBadOptions and names the
// entry, but never its hash. It is an error if a member of a team has no scope, or if a credential loses the scope that
// it has in Options.Previous; see Team.Everything.
func New(o *Options) (*Authenticator, error) {
	a := &Authenticator{users: map[string]User{}, tokens: map[[sha256.Size]byte]*tokenUse{}, known: map[entry]Identity{}, clock: o.Clock}
	if a.clock == nil {
		a.clock = clock.Real{}
	}
	for i := range a.guesses {
		a.guesses[i] = rate.NewLimiter(rate.Every(guessEvery), freeGuesses)
	}
	a.mu.good = map[[sha256.Size]byte]Identity{}
	a.mu.bad = map[[sha256.Size]byte]struct{}{}
	a.mu.jwts = map[[sha256.Size]byte]Identity{}
	a.providers = map[string]*provider{}
	a.sessionLengths = map[source]time.Duration{
		local: min(cmp.Or(o.SessionLength, SessionLife), SessionLife), signInProvider: min(cmp.Or(o.ProviderSessionLength, 8*time.Hour), SessionLife)}
	a.mu.accesses = map[Owner]*Access{}
	if _, err := rand.Read(a.key[:]); err != nil {
		return nil, err
	}
	var errs []error
	for _, u := range o.Users {
		_, repeated := a.users[u.Name]
		_, err := bcrypt.Cost([]byte(u.Hash))
		if err != nil || repeated || !known(u.Role) || u.Name == "" || strings.Contains(u.Name, ":") {
			errs = append(errs, fmt.Errorf("%w: user %q", ErrBadOptions, u.Name))
			continue
		}
		a.users[u.Name] = u
		a.nobody = u
		a.known[u.entry()] = Identity{Name: u.Name, Role: u.Role, Limits: u.Limits, Team: u.Team, Scope: u.Scope, everything: u.Everything, entry: u.entry()}
	}
	for _, t := range o.Tokens {
		sum, err := hex.DecodeString(t.Hash)
		if err != nil || len(sum) != sha256.Size || !known(t.Role) {
			errs = append(errs, fmt.Errorf("%w: token %q", ErrBadOptions, t.Name))
			continue
		}
		a.addToken(t, [sha256.Size]byte(sum), o.Previous)
		id := Identity{Name: t.Name, Role: t.Role, Limits: t.Limits, Team: t.Team, Scope: t.Scope, everything: t.Everything, revoked: t.Revoked, entry: t.entry()}
		if !t.Expires.IsZero() {
			id.expires = max(1, t.Expires.Unix())
		}
		a.known[t.entry()] = id
	}
	for i, p := range o.Providers {
		if err := a.addProvider(p, o); err != nil {
			errs = append(errs, fmt.Errorf("%w: provider %d: %w", ErrBadOptions, i+1, err))
		}
	}
	var err error
	a.certificates, err = a.addMappings(o.Certificates, external, "certificate", "")
	if err != nil {
		errs = append(errs, fmt.Errorf("%w: certificates: %w", ErrBadOptions, err))
	}
	if err := a.addTeams(o); err != nil {
		errs = append(errs, fmt.Errorf("%w: teams: %w", ErrBadOptions, err))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if err := a.checkRemovedScopes(o.Previous); err != nil {
		return nil, err
	}
	a.inheritStoredOwners(o.Previous)
	a.rememberRemovedTokens(o.Previous)
	return a, nil
}

// Holds reports whether who was recognised, perhaps by another Authenticator, still
// would be and may do need: the user, token or mapping is listed with the same secret and
// scope, the credential has not expired, and a session is within the current session length.
func (a *Authenticator) Holds(id Identity, need Role) bool {
	now, ok := a.known[id.entry]
	if now.Team != id.Team {
		now, _ = a.actFor(now, id.Team) // If that fails, the scopes must be equal.
	}
	if now.source != local {
		now.expires = id.expires
	}
	if id.InSession() && id.session.expires <= a.clock.Now().Add(SessionLife-a.SessionLength(id)).Unix() {
		return false
	}
	_, err := a.unexpired(now)
	return ok && err == nil && a.holdsChoice(id) && now.Role.Allows(need) && now.Reads().String() == id.Narrow(nil).Reads().String()
}

// unexpired returns id, or only its name and ErrDenied if its credential has expired or is revoked.
func (a *Authenticator) unexpired(id Identity) (Identity, error) {
	if id.revoked {
		return Identity{Name: id.Name}, fmt.Errorf("%w: the file of this token on the server is empty, missing or invalid", ErrDenied)
	}
	if id.expires != 0 && id.expires <= a.clock.Now().Unix() {
		return Identity{Name: id.Name}, fmt.Errorf("%w: they expired at %s", ErrDenied, time.Unix(id.expires, 0).UTC().Format(time.RFC3339))
	}
	return id, nil
}

func known(r Role) bool { return r == Read || r == Write || r == Editor || r == Admin }

// Identify returns the caller for the value of an Authorization header, or fails with ErrDenied,
// ErrGuessed, ErrNoMapping or ErrUnavailable. The schemes are Basic, Bearer and InfluxDB's Token, which
// contains a token, a JWT or name:password. Tokens are compared by their hash, so the time taken reveals
// nothing about them. For a JWT, it may wait a few seconds for the provider.
//
// With an error, the identity can have a name for logs and metrics: that of a user whose password is wrong, or of a token
// that has expired or was removed. Do not reveal it to the caller.
func (a *Authenticator) Identify(header string) (Identity, error) {
	scheme, cred, _ := strings.Cut(header, " ")
	switch influx := strings.EqualFold(scheme, "Token"); {
	case influx || strings.EqualFold(scheme, "Bearer"):
		if id, known, err := a.identifyToken(cred); known {
			return id, err
		}
		if influx && strings.Contains(cred, ":") {
			return a.password([]byte(cred))
		}
		if len(a.providers) > 0 {
			return a.jwt(cred)
		}
	case strings.EqualFold(scheme, "Basic"):
		if raw, err := base64.StdEncoding.DecodeString(cred); err == nil {
			return a.password(raw)
		}
	}
	return Identity{}, ErrDenied
}

// password checks name:password with bcrypt once, and afterwards with a keyed hash, because bcrypt
// would add tens of milliseconds to every write. A wrong password counts as one guess, however often
// a client with outdated credentials repeats it.
func (a *Authenticator) password(raw []byte) (Identity, error) {
	sum := a.keyed(raw)
	a.mu.Lock()
	id, good := a.mu.good[sum]
	_, bad := a.mu.bad[sum]
	a.mu.Unlock()
	if good {
		return id, nil
	}

	name, pass, _ := strings.Cut(string(raw), ":")
	u, ok := a.users[name]
	denied := Identity{Name: u.Name}
	if bad {
		return denied, ErrDenied
	}
	if !a.guesses[a.keyed([]byte(name))[0]].AllowN(a.clock.Now(), 1) {
		return denied, ErrGuessed
	}

	if !ok {
		u = a.nobody // about as slow as a wrong password, so that time does not tell who exists
	}
	if bcrypt.CompareHashAndPassword([]byte(u.Hash), []byte(pass)) != nil || !ok {
		remember(a, a.mu.bad, sum, struct{}{})
		return denied, ErrDenied
	}

	id = a.known[u.entry()]
	remember(a, a.mu.good, sum, id)
	return id, nil
}

// remember stores a result in one of the caches of a.
func remember[K comparable, V any](a *Authenticator, cache map[K]V, key K, result V) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(cache) >= maxCached {
		clear(cache)
	}
	cache[key] = result
}

func (a *Authenticator) keyed(b []byte) [sha256.Size]byte {
	m := hmac.New(sha256.New, a.key[:])
	m.Write(b)
	return [sha256.Size]byte(m.Sum(nil))
}
