// Runs the commands of recipe-driver.ts on examples/shiplog.go, each in a goroutine of its own.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"os"
	"sync"
	"time"
)

type command struct {
	ID                    int
	Call, Key, Hex, After string
	TTLMs, WaitMs         time.Duration
}

var (
	db               *Client
	outputMutex      sync.Mutex
	releaseRequested = make(chan struct{})
)

// This function runs before the recipe's main, so one executable serves as the driver and as the tour.
func init() {
	var options struct {
		URLs      []string
		Token     string
		TimeoutMs time.Duration
	}
	if json.Unmarshal([]byte(os.Args[1]), &options) != nil {
		return
	}
	db = NewClient(options.URLs...)
	db.Token, db.Timeout = options.Token, options.TimeoutMs*time.Millisecond
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var next command
		check(input.Decode(&next))
		go next.answer()
	}
	os.Exit(0)
}

func (c command) answer() {
	result, err := c.execute(context.Background())
	switch {
	case err == nil:
		c.emit("result", result)
	case CodeOf(err) != "":
		c.emit("error", CodeOf(err))
	default:
		c.emit("error", err.Error())
	}
}

func (c command) execute(ctx context.Context) (any, error) {
	switch c.Call {
	case "get":
		value, exists, err := db.Get(ctx, c.Key)
		return hexOf(Entry{Value: value, Deleted: !exists}), err
	case "set":
		value, err := hex.DecodeString(c.Hex)
		check(err)
		return nil, db.Set(ctx, c.Key, value, c.TTLMs*time.Millisecond)
	case "delete":
		return db.Delete(ctx, c.Key)
	case "incr":
		return db.Incr(ctx, c.Key, 1)
	case "list":
		var entries []Entry
		err := db.List(ctx, c.Key, func(entry Entry) error {
			entries = append(entries, entry)
			return nil
		})
		return pairsOf(entries), err
	case "lock":
		return nil, c.holdLock(ctx)
	case "release":
		close(releaseRequested)
		return nil, nil
	}
	return nil, db.Watch(ctx, c.Key, c.After, func(position string, changes []Entry) error {
		c.emit("event", map[string]any{"position": position, "changes": pairsOf(changes)})
		return nil
	})
}

func (c command) holdLock(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	waiting := time.AfterFunc(c.WaitMs*time.Millisecond, cancel)
	return db.WithLock(ctx, c.Key, c.TTLMs*time.Millisecond, func(ctx context.Context, fence Fence) error {
		waiting.Stop()
		c.emit("event", []int64{fence.Epoch, fence.LSN})
		select {
		case <-ctx.Done():
		case <-releaseRequested:
		}
		return nil
	})
}

func (c command) emit(kind string, content any) {
	outputMutex.Lock()
	defer outputMutex.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"id": c.ID, kind: content}))
}

func pairsOf(entries []Entry) [][]any {
	pairs := [][]any{}
	for _, entry := range entries {
		pairs = append(pairs, []any{entry.Key, hexOf(entry)})
	}
	return pairs
}

func hexOf(entry Entry) any {
	if entry.Deleted {
		return nil
	}
	return hex.EncodeToString(entry.Value)
}
