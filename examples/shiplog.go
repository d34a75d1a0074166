// A Shiplog client on the standard library of Go 1.19 or newer. Copy this file into your project, give it
// your package's name, and delete the tour at its end. `go run shiplog.go [URL ...]` runs that tour.
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	mathrand "math/rand"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A call leaves a silent node after this long. Later attempts wait longer, so a slow node can still answer.
	firstSilence = 2 * time.Second
	// While reads go to another node, the client checks this often whether the first URL is healthy again.
	returnCheckInterval = 3 * time.Second
	// A watch leaves a node after three missed heartbeats. This interval applies if the node announces none.
	defaultHeartbeat = 5 * time.Second
	// A holder trusts its lock for this share of the TTL, because the cluster's clock may run faster.
	safeTTLPercent = 95

	retryPause    = 100 * time.Millisecond
	lockPollPause = 500 * time.Millisecond
)

// Error is a node's error, or has the code "lock-lost" or "outcome-unknown". After "outcome-unknown" a write
// may have happened, or may still happen. After any other error it has not.
type Error struct {
	Status int
	Code   string
	Detail string
	// RetryAfter is the time until the counter expires, after "limit-reached".
	RetryAfter time.Duration `json:"-"`
	// Operation is the index of the operation at which a batch has failed, or nil.
	Operation *int
	cause     error
}

func (e *Error) Error() string { return e.Code + ": " + e.Detail }

func (e *Error) Unwrap() error { return e.cause }

// CodeOf returns the code of an Error, and "" for any other error.
func CodeOf(err error) string {
	var coded *Error
	if errors.As(err, &coded) {
		return coded.Code
	}
	return ""
}

// Entry is a key with its value. In a watch, it may tell that the key was deleted.
type Entry struct {
	Key     string
	Value   []byte
	Deleted bool
	// Position is that of the key's last write, for IfPosition. A watch leaves it empty.
	Position string
}

// Condition makes a write fail with "precondition-failed" unless it holds. The zero value always holds.
type Condition struct {
	isAbsent bool
	position *string
}

// IfAbsent holds if the key does not exist.
func IfAbsent() Condition { return Condition{isAbsent: true} }

// IfPosition holds if the key's last write has this position.
func IfPosition(position string) Condition { return Condition{position: &position} }

func (c Condition) header() fields {
	if c.isAbsent {
		return fields{"If-None-Match": "*"}
	}
	if c.position != nil {
		return fields{"If-Match": `"` + *c.position + `"`}
	}
	return nil
}

type readLevelKey struct{}

// WithRead returns a context whose reads and watches have this level, in place of the client's Read.
func WithRead(ctx context.Context, level string) context.Context {
	return context.WithValue(ctx, readLevelKey{}, level)
}

// Client calls the nodes, and never reads older data than it has seen. Goroutines may share a client.
// Set its fields before the first call.
type Client struct {
	// Token is the access token, if the nodes ask for one.
	Token string
	// Timeout limits each call with all its attempts.
	Timeout time.Duration
	// Ack applies to all writes but those of locks. By default the cluster decides.
	Ack string
	// Read is the read level: "current", "step", "any", or a bound on the data's age such as "2s". By default
	// the node decides.
	Read string
	// LockAck is "step" by default, which works on the last node that is left, or "1" if the cluster lacks
	// that level.
	LockAck string
	// Transport sends the requests. It keeps its connections.
	Transport http.RoundTripper

	urls             []string
	reader, writer   atomic.Int32
	returnCheckMutex sync.Mutex
	nextReturnCheck  time.Time
	positionMutex    sync.Mutex
	position         string
}

// NewClient takes the URLs of all nodes. It opens no connection yet.
func NewClient(urls ...string) *Client {
	transport := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute}
	return &Client{Timeout: 15 * time.Second, Transport: transport, urls: urls}
}

// TrustCA makes the client trust the CA in this PEM file, in place of the system's CAs.
func (c *Client) TrustCA(file string) error {
	pem, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s holds no certificate", file)
	}
	transport, isStandard := c.Transport.(*http.Transport)
	if !isStandard {
		return errors.New("TrustCA needs an http.Transport")
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	return nil
}

// Get returns the value of a key, and whether the key exists.
func (c *Client) Get(ctx context.Context, key string) ([]byte, bool, error) {
	entry, err := c.GetEntry(ctx, key)
	if entry == nil {
		return nil, false, err
	}
	return entry.Value, true, nil
}

// GetEntry returns nil if the key does not exist.
func (c *Client) GetEntry(ctx context.Context, key string) (*Entry, error) {
	answer, err := c.call(ctx, request{method: "GET", path: pathOf("get", key)})
	if exists, err := existence(err); !exists {
		return nil, err
	}
	return &Entry{Key: key, Value: answer.body, Position: answer.positionOfKey()}, nil
}

// GetMany reads up to 4,096 keys at one position. The entry of a key that does not exist is nil.
func (c *Client) GetMany(ctx context.Context, keys ...string) ([]*Entry, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	var document struct{ Values []jsonEntry }
	err := c.post(ctx, "/mget", fields{"bytes": "base64"}, map[string]any{"keys": keys}, &document)
	if err != nil {
		return nil, err
	}
	entries := make([]*Entry, len(document.Values))
	for index, found := range document.Values {
		if entry := found.entry(); entry.Position != "" {
			entries[index] = &entry
		}
	}
	return entries, nil
}

// Set stores any bytes. With a ttl of 0 the key does not expire.
func (c *Client) Set(ctx context.Context, key string, value []byte, ttl time.Duration) error {
	_, err := c.SetIf(ctx, key, value, ttl, Condition{})
	return err
}

// SetIf is Set with a condition. It returns the position of the write, or "" if Ack is "memory".
func (c *Client) SetIf(
	ctx context.Context, key string, value []byte, ttl time.Duration, condition Condition,
) (string, error) {
	query := fields{"ttl": ttlOf(ttl), "ack": c.Ack}
	write := request{method: "PUT", path: pathOf("set", key), query: query, header: condition.header(), body: value}
	answer, err := c.call(ctx, write)
	if err != nil {
		return "", err
	}
	return answer.positionOfKey(), nil
}

// Delete returns whether the key existed.
func (c *Client) Delete(ctx context.Context, key string) (bool, error) {
	return c.DeleteIf(ctx, key, Condition{})
}

// DeleteIf is Delete with a condition.
func (c *Client) DeleteIf(ctx context.Context, key string, condition Condition) (bool, error) {
	query := fields{"ack": c.Ack}
	_, err := c.call(ctx, request{method: "DELETE", path: pathOf("del", key), query: query, header: condition.header()})
	return existence(err)
}

// Touch gives a key a new TTL, or none if ttl is 0. It returns whether the key exists.
func (c *Client) Touch(ctx context.Context, key string, ttl time.Duration) (bool, error) {
	return c.TouchIf(ctx, key, ttl, Condition{})
}

// TouchIf is Touch with a condition.
func (c *Client) TouchIf(ctx context.Context, key string, ttl time.Duration, condition Condition) (bool, error) {
	query := fields{"ttl": ttlOf(ttl), "ack": c.Ack}
	_, err := c.call(ctx, request{method: "POST", path: pathOf("touch", key), query: query, header: condition.header()})
	return existence(err)
}

// Incr adds to a counter exactly once, and returns the new number.
func (c *Client) Incr(ctx context.Context, key string, by int64) (int64, error) {
	return c.incr(ctx, key, fields{"by": decimal(by)})
}

// IncrWindow is Incr for a rate limit. The counter expires one window after its first increment. If the number
// would exceed max, IncrWindow adds nothing and returns "limit-reached".
func (c *Client) IncrWindow(ctx context.Context, key string, by int64, window time.Duration, max int64) (int64, error) {
	return c.incr(ctx, key, fields{"by": decimal(by), "window": durationOf(window), "max": decimal(max)})
}

func (c *Client) incr(ctx context.Context, key string, query fields) (int64, error) {
	query["ack"] = c.Ack
	answer, err := c.call(ctx, request{method: "POST", path: pathOf("incr", key), query: query})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(answer.body), 10, 64)
}

// Operation is a part of a batch, with the fields that POST /batch takes.
type Operation map[string]any

// SetOp is Set in a batch.
func SetOp(key string, value []byte, ttl time.Duration) Operation {
	return Operation{"set": key, "base64": base64.StdEncoding.EncodeToString(value), "ttl": ttlOf(ttl)}
}

// DeleteOp is Delete in a batch.
func DeleteOp(key string) Operation { return Operation{"del": key} }

// TouchOp is Touch in a batch.
func TouchOp(key string, ttl time.Duration) Operation {
	return Operation{"touch": key, "ttl": ttlOf(ttl)}
}

// IncrOp is Incr in a batch.
func IncrOp(key string, by int64) Operation { return Operation{"incr": key, "by": decimal(by)} }

// IncrWindowOp is IncrWindow in a batch.
func IncrWindowOp(key string, by int64, window time.Duration, max int64) Operation {
	return Operation{"incr": key, "by": decimal(by), "window": durationOf(window), "max": decimal(max)}
}

// CheckOp makes a batch depend on a key that it does not write.
func CheckOp(key string, condition Condition) Operation { return Operation{"check": key}.If(condition) }

// If adds a condition to the operation. The condition sees the data as it was before the batch.
func (o Operation) If(condition Condition) Operation {
	if condition.isAbsent {
		o["ifAbsent"] = true
	}
	if condition.position != nil {
		o["ifMatch"] = *condition.position
	}
	return o
}

// Result tells what an operation of a batch has done.
type Result struct {
	// Outcome is "written", or "absent" for a check and for a missing key.
	Outcome  string
	Position string
	// Number is the result of an increment.
	Number int64 `json:"value,string"`
}

// Batch applies all operations or none, and returns a result for each.
func (c *Client) Batch(ctx context.Context, operations ...Operation) ([]Result, error) {
	var document struct{ Results []Result }
	err := c.post(ctx, "/batch", fields{"ack": c.Ack}, map[string]any{"operations": operations}, &document)
	return document.Results, err
}

// List calls visit for each key that begins with prefix, in order. An error of visit ends the list.
func (c *Client) List(ctx context.Context, prefix string, visit func(Entry) error) error {
	query := fields{"prefix": prefix, "values": "true", "bytes": "base64"}
	header := fields{"Accept": "application/json"}
	for {
		answer, err := c.call(ctx, request{method: "GET", path: "/keys", query: query, header: header})
		if err != nil {
			return err
		}
		var page struct {
			Keys []jsonEntry
			Next string
		}
		if err := json.Unmarshal(answer.body, &page); err != nil {
			return err
		}
		for _, found := range page.Keys {
			if err := visit(found.entry()); err != nil {
				return err
			}
		}
		if page.Next == "" {
			return nil
		}
		query["after"] = page.Next
	}
}

// BatchHandler gets the changes that lead to a position. Its error ends the watch.
type BatchHandler func(position string, changes []Entry) error

// Watch follows the keys that begin with prefix, until ctx ends or an error occurs.
//
// If after is "", the first changes are the keys as they are. Each later change comes once and in order, also
// through a failover. To resume in another process, save the position and pass it as after. Save it also if
// there are no changes, because old positions fall out of the log.
// After "position-lost" or "position-compacted", drop what you have built and watch with after "".
func (c *Client) Watch(ctx context.Context, prefix, after string, handle BatchHandler) error {
	node := int(c.reader.Load())
	for {
		query := fields{"prefix": prefix, "bytes": "base64", "after": after}
		if after == "" {
			query["initial"] = "true"
		}
		answer, err := c.callFrom(ctx, node, request{method: "GET", path: "/watch", query: query})
		if err != nil {
			return err
		}
		err = readBatches(answer.stream, func(position string, changes []Entry) error {
			// The announced interval holds from the first position on.
			answer.stream.silence = 3 * heartbeatOf(answer.header)
			after = position
			c.notePosition(position)
			return handle(position, changes)
		})
		if err != nil {
			return err
		}
		node = answer.node + 1
		pause(ctx, retryPause)
	}
}

// readBatches reads a watch's stream and closes it. It returns nil if the watch should go on at another node.
func readBatches(stream io.ReadCloser, handle BatchHandler) error {
	defer stream.Close()
	decoder := json.NewDecoder(stream)
	var changes []Entry
	for isFirst := true; ; isFirst = false {
		var line struct {
			jsonEntry
			Error
			Position string
			Step     string
		}
		// With 503, the node stops, is overloaded, or can't confirm that it is current ("not-in-step").
		if decoder.Decode(&line) != nil || line.Status == 503 {
			return nil
		}
		if line.Status != 0 {
			return &line.Error
		}
		if line.Key != "" {
			changes = append(changes, line.entry())
		}
		// Only the last line of a batch has a position. After an earlier break, all lines come again.
		if line.Position != "" {
			if err := handle(line.Position, changes); err != nil {
				return err
			}
			changes = nil
		}
		// A heartbeat with a step warns that the node may be cut off from the cluster.
		if line.Step != "" && line.Key == "" && !isFirst {
			return nil
		}
	}
}

// Fence orders positions. Each new holder of a lock has a later one.
type Fence struct{ Epoch, LSN int64 }

// After tells whether f is later than other.
func (f Fence) After(other Fence) bool {
	return f.Epoch > other.Epoch || (f.Epoch == other.Epoch && f.LSN > other.LSN)
}

// WithLock waits for the lock key until ctx ends, runs work, and releases the lock. It renews the lock in the
// background. If that fails, it cancels the context of work before the key expires, and returns "lock-lost".
//
// A paused process may notice that too late. So send the fence along with the work: the resource that the
// lock protects can then refuse earlier holders.
func (c *Client) WithLock(
	ctx context.Context, key string, ttl time.Duration, work func(context.Context, Fence) error,
) (err error) {
	held := &lock{client: c, key: key, ttl: ttl, ack: c.LockAck}
	if held.ack == "" {
		held.ack = "step"
	}
	if err := held.acquire(ctx); err != nil {
		return err
	}
	fence := fenceOf(strings.Trim(held.etag, `"`))
	workCtx, cancelWork := context.WithCancel(ctx)
	workEnded := make(chan struct{})
	renewalError := make(chan error, 1)
	go func() {
		renewalError <- held.keepRenewing(workEnded)
		cancelWork()
	}()
	defer func() {
		endedAt, hasRenewalFailed := time.Now(), len(renewalError) > 0
		close(workEnded)
		// A running renewal changes the ETag, which keeps the delete from removing another holder's lock.
		cause := <-renewalError
		if hasRenewalFailed || endedAt.After(held.safeUntil) {
			err = &Error{Code: "lock-lost", Detail: key + " is no longer held", cause: cause}
		}
		held.release()
	}()
	return work(workCtx, fence)
}

type lock struct {
	client    *Client
	key       string
	ttl       time.Duration
	ack       string
	etag      string
	safeUntil time.Time
}

func (l *lock) acquire(ctx context.Context) error {
	for {
		err := l.write(ctx, fields{"If-None-Match": "*"}, l.client.Timeout)
		if CodeOf(err) == "bad-request" && l.client.LockAck == "" && l.ack == "step" {
			l.ack = "1"
			continue
		}
		if err != nil && CodeOf(err) != "precondition-failed" {
			return err
		}
		// A confirmation that took longer than the TTL does not count: the key may have expired.
		if time.Now().Before(l.safeUntil) {
			return nil
		}
		pause(ctx, lockPollPause)
	}
}

// keepRenewing ignores the caller's context, because work that is winding down still needs the lock.
func (l *lock) keepRenewing(workEnded <-chan struct{}) error {
	for {
		select {
		case <-workEnded:
			return nil
		case <-time.After(time.Until(l.safeUntil) - l.ttl*2/3):
		}
		ctx, cancel := context.WithDeadline(context.Background(), l.safeUntil)
		err := l.write(ctx, fields{"If-Match": l.etag}, l.ttl)
		cancel()
		if err != nil {
			return err
		}
	}
}

func (l *lock) write(ctx context.Context, condition fields, timeout time.Duration) error {
	// The time counts from before the first attempt, because a retry may get that attempt's answer.
	sent := time.Now()
	answer, err := l.client.call(ctx, request{
		method:  "PUT",
		path:    pathOf("set", l.key),
		query:   fields{"ttl": durationOf(l.ttl), "ack": l.ack},
		header:  condition,
		body:    []byte("held"),
		timeout: timeout,
	})
	if err != nil {
		return err
	}
	if answer.header.Get("ETag") == "" {
		return &Error{Code: "lock-lost", Detail: "got no ETag; check LockAck, and any proxy"}
	}
	l.etag = answer.header.Get("ETag")
	l.safeUntil = sent.Add(l.ttl / 100 * safeTTLPercent)
	return nil
}

func (l *lock) release() {
	deletion := request{method: "DELETE", path: pathOf("del", l.key), header: fields{"If-Match": l.etag}}
	if _, err := l.client.call(context.Background(), deletion); !isSettled(err) {
		log.Printf("%s was not released, and will expire: %v", l.key, err)
	}
}

// fields are parameters or headers. Empty ones are not sent.
type fields map[string]string

type request struct {
	method, path   string
	query, header  fields
	body           []byte
	timeout        time.Duration
	idempotencyKey string
	minPosition    string
	readLevel      string
}

func (r request) isWrite() bool { return r.method != "GET" && r.path != "/mget" }

type response struct {
	node   int
	header http.Header
	body   []byte
	// A watch has a stream in place of the body.
	stream *guardedBody
	// wasConnected tells that the node may have received the request, even if no answer came.
	wasConnected bool
}

func (r response) positionOfKey() string { return strings.Trim(r.header.Get("ETag"), `"`) }

// post sends input as JSON, and parses the answer into output.
func (c *Client) post(ctx context.Context, path string, query fields, input, output any) error {
	body, err := json.Marshal(input)
	if err != nil {
		return err
	}
	header := fields{"Content-Type": "application/json"}
	answer, err := c.call(ctx, request{method: "POST", path: path, query: query, header: header, body: body})
	if err != nil {
		return err
	}
	return json.Unmarshal(answer.body, output)
}

func (c *Client) call(ctx context.Context, r request) (response, error) {
	if r.isWrite() {
		return c.callFrom(ctx, int(c.writer.Load()), r)
	}
	return c.callFrom(ctx, int(c.reader.Load()), r)
}

// callFrom tries the nodes in turn until one gives a final answer, or the time is up.
func (c *Client) callFrom(ctx context.Context, firstNode int, r request) (response, error) {
	if len(c.urls) == 0 {
		return response{}, errors.New("the client has no URL")
	}
	isWrite := r.isWrite()
	if isWrite {
		// All attempts carry the same key, so the cluster carries out the write at most once.
		r.idempotencyKey = randomID()
	} else {
		if r.readLevel, _ = ctx.Value(readLevelKey{}).(string); r.readLevel == "" {
			r.readLevel = c.Read
		}
		// At every level, the node waits until it has all that this client has seen.
		if r.path != "/watch" || r.query["after"] == "" {
			r.minPosition = c.lastPosition()
		}
		if r.path != "/watch" {
			c.checkFirstNode(r)
		}
	}
	if r.timeout == 0 {
		r.timeout = c.Timeout
	}
	started := time.Now()
	mayHaveHappened := false
	lastErr := context.DeadlineExceeded

	for node := firstNode; ctx.Err() == nil && time.Since(started) < r.timeout; node++ {
		node %= len(c.urls)
		answer, err := c.send(ctx, c.urls[node], r, silenceAfter(time.Since(started), r.timeout))
		if isSettled(err) {
			answer.node = node
			if isWrite {
				c.writer.Store(int32(node))
			} else if node != firstNode || r.path == "/watch" {
				// A read that has not moved leaves this alone, or it could undo a return to the first URL.
				c.reader.Store(int32(node))
			}
			c.notePosition(answer.header.Get("Shiplog-Position"))
			return answer, err
		}
		if CodeOf(err) == "position-lost" && !isWrite {
			c.forgetPosition(r.minPosition)
		}
		lastErr = err
		mayHaveHappened = mayHaveHappened || (isWrite && answer.wasConnected && leavesOutcomeOpen(err))
		if !isWorthARetry(err, isWrite) {
			break
		}
		pause(ctx, retryPause)
	}

	if ctx.Err() != nil {
		lastErr = ctx.Err()
	}
	if mayHaveHappened {
		detail := fmt.Sprintf("the write may have happened (%v)", lastErr)
		return response{}, &Error{Code: "outcome-unknown", Detail: detail, cause: lastErr}
	}
	return response{}, lastErr
}

// checkFirstNode repeats a read at the first URL in the background, and sends later reads there if it succeeds.
func (c *Client) checkFirstNode(r request) {
	c.returnCheckMutex.Lock()
	defer c.returnCheckMutex.Unlock()
	if c.reader.Load() == 0 || time.Now().Before(c.nextReturnCheck) {
		return
	}
	c.nextReturnCheck = time.Now().Add(returnCheckInterval)
	// A node that is cut off would pass the check at the level "any".
	if r.readLevel == "any" {
		r.readLevel = "current"
	}
	// List changes its query while the check runs.
	query := fields{}
	r.query.copyTo(query)
	r.query = query
	go func() {
		if _, err := c.send(context.Background(), c.urls[0], r, firstSilence); isSettled(err) {
			c.reader.Store(0)
		}
	}()
}

// send makes one attempt, which fails if the node is silent for too long.
func (c *Client) send(ctx context.Context, base string, r request, silence time.Duration) (response, error) {
	var wasConnected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { wasConnected.Store(true) }}
	attemptCtx, cancel := context.WithCancel(httptrace.WithClientTrace(ctx, trace))
	reader := &guardedBody{timer: time.AfterFunc(silence, cancel), silence: silence, cancel: cancel}
	received, err := c.roundTrip(attemptCtx, base, r)
	if !reader.timer.Stop() && err != nil {
		err = os.ErrDeadlineExceeded
	}
	if err != nil {
		cancel()
		return response{wasConnected: wasConnected.Load()}, fmt.Errorf("no answer from %s: %w", base, err)
	}
	reader.body = received.Body
	answer := response{header: received.Header, wasConnected: true}
	if r.path == "/watch" && received.StatusCode == 200 {
		reader.silence = 3 * defaultHeartbeat
		answer.stream = reader
		return answer, nil
	}
	defer reader.Close()
	if answer.body, err = io.ReadAll(reader); err != nil {
		return answer, fmt.Errorf("incomplete answer from %s: %v", base, err)
	}
	if received.StatusCode == 200 {
		return answer, nil
	}
	return answer, errorOf(received, answer.body)
}

func (c *Client) roundTrip(ctx context.Context, base string, r request) (*http.Response, error) {
	query := url.Values{}
	r.query.copyTo(query)
	fields{"min": r.minPosition, "read": r.readLevel}.copyTo(query)
	target := strings.TrimSuffix(base, "/") + r.path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	outgoing, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	r.header.copyTo(outgoing.Header)
	fields{"Idempotency-Key": r.idempotencyKey}.copyTo(outgoing.Header)
	if c.Token != "" {
		outgoing.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Token))
	}
	return c.Transport.RoundTrip(outgoing)
}

// guardedBody cancels its request if a read waits for longer than silence.
type guardedBody struct {
	body    io.ReadCloser
	timer   *time.Timer
	silence time.Duration
	cancel  context.CancelFunc
}

func (g *guardedBody) Read(buffer []byte) (int, error) {
	g.timer.Reset(g.silence)
	defer g.timer.Stop()
	return g.body.Read(buffer)
}

func (g *guardedBody) Close() error {
	defer g.cancel()
	return g.body.Close()
}

func (c *Client) lastPosition() string {
	c.positionMutex.Lock()
	defer c.positionMutex.Unlock()
	return c.position
}

func (c *Client) notePosition(position string) {
	c.positionMutex.Lock()
	defer c.positionMutex.Unlock()
	if fenceOf(position).After(fenceOf(c.position)) {
		c.position = position
	}
}

func (c *Client) forgetPosition(lost string) {
	c.positionMutex.Lock()
	defer c.positionMutex.Unlock()
	if c.position == lost {
		c.position = ""
	}
}

// isSettled tells whether an answer settles the outcome: a repeated write gets the answer of the first.
func isSettled(err error) bool {
	return err == nil || CodeOf(err) == "not-found" || CodeOf(err) == "precondition-failed"
}

// existence turns the error "not-found" into false.
func existence(err error) (bool, error) {
	if CodeOf(err) == "not-found" {
		return false, nil
	}
	return err == nil, err
}

func leavesOutcomeOpen(err error) bool {
	refusal, isAnswer := err.(*Error)
	return !isAnswer || (refusal.Status >= 500 && refusal.Status != 503 && refusal.Status != 507)
}

func isWorthARetry(err error, isWrite bool) bool {
	refusal, isAnswer := err.(*Error)
	if !isAnswer {
		return true
	}
	if refusal.Code == "position-lost" {
		// A write that a failover has discarded left no trace, so it can be sent again.
		return isWrite
	}
	// A replica may redirect a write (307). The primary is one of the other URLs.
	return refusal.Status == 307 || refusal.Status == 408 || (refusal.Status >= 500 && refusal.Status != 507)
}

func silenceAfter(elapsed, timeout time.Duration) time.Duration {
	silence := firstSilence
	if elapsed > silence {
		silence = elapsed
	}
	if left := timeout - elapsed; left < silence {
		return left
	}
	return silence
}

func errorOf(received *http.Response, body []byte) *Error {
	status := received.StatusCode
	var problem Error
	if json.Unmarshal(body, &problem) != nil || problem.Code == "" {
		problem.Code = "peer-protocol"
		problem.Detail = fmt.Sprintf("got status %d from a server that is no node", status)
	}
	problem.Status = status
	if seconds, err := strconv.Atoi(received.Header.Get("Retry-After")); err == nil {
		problem.RetryAfter = time.Duration(seconds) * time.Second
	}
	return &problem
}

// jsonEntry is a key as nodes send it. Text is in Value, other bytes are in Base64.
type jsonEntry struct {
	Key, Value, Deleted, Position string
	Base64                        []byte
}

func (j jsonEntry) entry() Entry {
	if j.Base64 != nil {
		return Entry{Key: j.Key, Value: j.Base64, Position: j.Position}
	}
	return Entry{Key: j.Key, Value: []byte(j.Value), Deleted: j.Deleted != "", Position: j.Position}
}

func (f fields) Set(name, value string) { f[name] = value }

func (f fields) copyTo(target interface{ Set(name, value string) }) {
	for name, value := range f {
		if value != "" {
			target.Set(name, value)
		}
	}
}

func pathOf(call, key string) string { return "/" + call + "/" + url.PathEscape(key) }

func durationOf(duration time.Duration) string { return fmt.Sprintf("%dms", duration.Milliseconds()) }

func ttlOf(ttl time.Duration) string {
	if ttl == 0 {
		return "never"
	}
	return durationOf(ttl)
}

func decimal(number int64) string { return strconv.FormatInt(number, 10) }

func heartbeatOf(header http.Header) time.Duration {
	if announced, err := time.ParseDuration(header.Get("Shiplog-Heartbeat") + "s"); err == nil {
		return announced
	}
	return defaultHeartbeat
}

// fenceOf reads a position such as "2.9f31-1042". For "" it returns the earliest Fence.
func fenceOf(position string) Fence {
	var fence Fence
	var epochID int
	fmt.Sscanf(position, "%d.%x-%d", &fence.Epoch, &epochID, &fence.LSN)
	return fence
}

func randomID() string {
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		panic(err)
	}
	return hex.EncodeToString(id)
}

func pause(ctx context.Context, mean time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(mean/2 + time.Duration(mathrand.Int63n(int64(mean)))):
	}
}

// The tour begins here.

func main() {
	urls := os.Args[1:]
	if len(urls) == 0 {
		urls = []string{"http://127.0.0.1:4455", "http://127.0.0.1:4466"}
	}
	db := NewClient(urls...)
	db.Token = os.Getenv("EXAMPLE_TOKEN")
	if file := os.Getenv("EXAMPLE_CA_FILE"); file != "" {
		check(db.TrustCA(file))
	}
	ctx := context.Background()
	prefix := "example/" + randomID() + "/"

	check(db.Set(ctx, prefix+"greeting", []byte("hello"), time.Minute))
	greeting, _, err := db.Get(ctx, prefix+"greeting")
	check(err)
	fmt.Printf("get: %s\n", greeting)

	check(db.Set(ctx, prefix+"logo", []byte("\x89PNG"), time.Minute))
	logo, _, err := db.Get(ctx, prefix+"logo")
	check(err)
	fmt.Printf("bytes: %x\n", logo)

	visits, err := db.Incr(ctx, prefix+"visits", 2)
	check(err)
	fmt.Println("counter:", visits)

	check(db.List(ctx, prefix, func(entry Entry) error {
		fmt.Println("list:", strings.TrimPrefix(entry.Key, prefix), len(entry.Value))
		return nil
	}))

	claim, err := db.SetIf(ctx, prefix+"request", []byte("running"), time.Minute, IfAbsent())
	check(err)
	finish := SetOp(prefix+"request", []byte("done"), time.Minute).If(IfPosition(claim))
	_, err = db.Batch(ctx, finish, DeleteOp(prefix+"logo"))
	check(err)
	entries, err := db.GetMany(WithRead(ctx, "2s"), prefix+"request", prefix+"logo")
	check(err)
	if entries[1] == nil {
		fmt.Printf("batch: %s and no logo\n", entries[0].Value)
	}

	logins, err := db.IncrWindow(ctx, prefix+"logins", 1, time.Minute, 5)
	check(err)
	fmt.Println("rate limit:", logins, "of 5")

	check(db.WithLock(ctx, prefix+"lock", 30*time.Second, func(context.Context, Fence) error {
		fmt.Println("lock: held")
		return nil
	}))

	done := errors.New("the tour is over")
	err = db.Watch(ctx, prefix+"visits", "", func(_ string, changes []Entry) error {
		for _, change := range changes {
			if change.Deleted {
				fmt.Println("watch:", strings.TrimPrefix(change.Key, prefix), "deleted")
				return done
			}
			// The first batch has the keys as they are.
			if _, err := db.Delete(ctx, change.Key); err != nil {
				return err
			}
		}
		return nil
	})
	if err != done {
		check(err)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
