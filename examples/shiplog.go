// A Shiplog client on the standard library of Go 1.19 or newer. Copy this file into your project, give it
// your package's name, and delete the tour at its end. `go run shiplog.go [URL ...]` runs that tour.
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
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
	cause  error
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
	// LockAck is "step" by default, which works on the last node that is left, or "1" if the cluster lacks
	// that level.
	LockAck string
	// Transport sends the requests. It keeps its connections.
	Transport http.RoundTripper

	urls          []string
	preferredNode atomic.Int32
	positionMutex sync.Mutex
	position      string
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
	answer, err := c.call(ctx, request{method: "GET", path: pathOf("get", key)})
	if CodeOf(err) == "not-found" {
		return nil, false, nil
	}
	return answer.body, err == nil, err
}

// Set stores any bytes. With a ttl of 0 the key does not expire.
func (c *Client) Set(ctx context.Context, key string, value []byte, ttl time.Duration) error {
	query := fields{"ack": c.Ack}
	if ttl != 0 {
		query["ttl"] = durationOf(ttl)
	}
	_, err := c.call(ctx, request{method: "PUT", path: pathOf("set", key), query: query, body: value})
	return err
}

// Delete returns whether the key existed.
func (c *Client) Delete(ctx context.Context, key string) (bool, error) {
	_, err := c.call(ctx, request{method: "DELETE", path: pathOf("del", key), query: fields{"ack": c.Ack}})
	if CodeOf(err) == "not-found" {
		return false, nil
	}
	return err == nil, err
}

// Incr adds to a counter exactly once, and returns the new number.
func (c *Client) Incr(ctx context.Context, key string, by int64) (int64, error) {
	query := fields{"by": strconv.FormatInt(by, 10), "ack": c.Ack}
	answer, err := c.call(ctx, request{method: "POST", path: pathOf("incr", key), query: query})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(answer.body), 10, 64)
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
	node := int(c.preferredNode.Load())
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
}

type response struct {
	node   int
	header http.Header
	body   []byte
	// A watch has a stream in place of the body.
	stream *guardedBody
	// wasConnected tells that the node may have received the request, even if no answer came.
	wasConnected bool
}

func (c *Client) call(ctx context.Context, r request) (response, error) {
	return c.callFrom(ctx, int(c.preferredNode.Load()), r)
}

// callFrom tries the nodes in turn until one gives a final answer, or the time is up.
func (c *Client) callFrom(ctx context.Context, node int, r request) (response, error) {
	if len(c.urls) == 0 {
		return response{}, errors.New("the client has no URL")
	}
	isWrite := r.method != "GET"
	if isWrite {
		// All attempts carry the same key, so the cluster carries out the write at most once.
		r.idempotencyKey = randomID()
	} else if r.path != "/watch" || r.query["after"] == "" {
		r.minPosition = c.lastPosition()
	}
	if r.timeout == 0 {
		r.timeout = c.Timeout
	}
	started := time.Now()
	mayHaveHappened := false
	lastErr := context.DeadlineExceeded

	for ; ctx.Err() == nil && time.Since(started) < r.timeout; node++ {
		node %= len(c.urls)
		answer, err := c.send(ctx, c.urls[node], r, silenceAfter(time.Since(started), r.timeout))
		if isSettled(err) {
			answer.node = node
			c.preferredNode.Store(int32(node))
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
	return answer, errorOf(received.StatusCode, answer.body)
}

func (c *Client) roundTrip(ctx context.Context, base string, r request) (*http.Response, error) {
	query := url.Values{}
	r.query.copyTo(query)
	fields{"min": r.minPosition}.copyTo(query)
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

func errorOf(status int, body []byte) *Error {
	var problem Error
	if json.Unmarshal(body, &problem) != nil || problem.Code == "" {
		problem.Code = "peer-protocol"
		problem.Detail = fmt.Sprintf("got status %d from a server that is no node", status)
	}
	problem.Status = status
	return &problem
}

// jsonEntry is a key as nodes send it. Text is in Value, other bytes are in Base64.
type jsonEntry struct {
	Key, Value, Deleted string
	Base64              []byte
}

func (j jsonEntry) entry() Entry {
	if j.Base64 != nil {
		return Entry{Key: j.Key, Value: j.Base64}
	}
	return Entry{Key: j.Key, Value: []byte(j.Value), Deleted: j.Deleted != ""}
}

func (f fields) copyTo(target interface{ Set(name, value string) }) {
	for name, value := range f {
		if value != "" {
			target.Set(name, value)
		}
	}
}

func pathOf(call, key string) string { return "/" + call + "/" + url.PathEscape(key) }

func durationOf(duration time.Duration) string { return fmt.Sprintf("%dms", duration.Milliseconds()) }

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
