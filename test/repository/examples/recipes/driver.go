// Runs the commands of recipe-driver.ts on examples/shiplog.go, each in a goroutine of its own.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"time"
)

type command struct {
	ID                      int
	Call, Key, Hex, After   string
	Read                    string
	Keys                    []string
	TTLMs, WaitMs, WindowMs time.Duration
	Max                     int64
	IfAbsent                bool
	IfPosition              *string
	Operations              []command
}

var (
	db               *Client
	outputMutex      sync.Mutex
	releaseRequested = make(chan struct{})
)

// This function runs before the recipe's main, so one executable serves as the driver and as the tour.
func init() {
	var options struct {
		URLs        []string
		Token, Read string
		TimeoutMs   time.Duration
	}
	if json.Unmarshal([]byte(os.Args[1]), &options) != nil {
		return
	}
	db = NewClient(options.URLs...)
	db.Token, db.Timeout = options.Token, options.TimeoutMs*time.Millisecond
	db.Read = options.Read
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var next command
		check(input.Decode(&next))
		go next.answer()
	}
	os.Exit(0)
}

func (c command) answer() {
	result, err := c.execute(WithRead(context.Background(), c.Read))
	var coded *Error
	switch {
	case err == nil:
		c.emit("result", result)
	case errors.As(err, &coded):
		details := map[string]any{"operation": coded.Operation}
		if coded.RetryAfter != 0 {
			details["retryAfterS"] = coded.RetryAfter.Seconds()
		}
		c.emitAll(map[string]any{"error": coded.Code, "details": details})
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
		return nil, db.Set(ctx, c.Key, c.value(), c.TTLMs*time.Millisecond)
	case "entry":
		entry, err := db.GetEntry(ctx, c.Key)
		return entryOf(entry), err
	case "getMany":
		entries, err := db.GetMany(ctx, c.Keys...)
		found := []any{}
		for _, entry := range entries {
			found = append(found, entryOf(entry))
		}
		return found, err
	case "setIf":
		return db.SetIf(ctx, c.Key, c.value(), c.TTLMs*time.Millisecond, c.condition())
	case "delete":
		return db.DeleteIf(ctx, c.Key, c.condition())
	case "touch":
		return db.TouchIf(ctx, c.Key, c.TTLMs*time.Millisecond, c.condition())
	case "batch":
		return c.batch(ctx)
	case "incr":
		if c.WindowMs != 0 {
			return db.IncrWindow(ctx, c.Key, 1, c.WindowMs*time.Millisecond, c.Max)
		}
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

func (c command) batch(ctx context.Context) ([]any, error) {
	var operations []Operation
	for _, each := range c.Operations {
		operations = append(operations, each.operation().If(each.condition()))
	}
	results, err := db.Batch(ctx, operations...)
	var outcomes []any
	for index, result := range results {
		if c.Operations[index].Call == "incr" {
			outcomes = append(outcomes, result.Number)
		} else {
			outcomes = append(outcomes, result.Outcome)
		}
	}
	return outcomes, err
}

func (c command) operation() Operation {
	switch {
	case c.Call == "setIf":
		return SetOp(c.Key, c.value(), c.TTLMs*time.Millisecond)
	case c.Call == "delete":
		return DeleteOp(c.Key)
	case c.Call == "touch":
		return TouchOp(c.Key, c.TTLMs*time.Millisecond)
	case c.Call == "check":
		return CheckOp(c.Key, c.condition())
	case c.WindowMs != 0:
		return IncrWindowOp(c.Key, 1, c.WindowMs*time.Millisecond, c.Max)
	}
	return IncrOp(c.Key, 1)
}

func (c command) value() []byte {
	value, err := hex.DecodeString(c.Hex)
	check(err)
	return value
}

func (c command) condition() Condition {
	if c.IfAbsent {
		return IfAbsent()
	}
	if c.IfPosition != nil {
		return IfPosition(*c.IfPosition)
	}
	return Condition{}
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

func (c command) emit(kind string, content any) { c.emitAll(map[string]any{kind: content}) }

func (c command) emitAll(message map[string]any) {
	message["id"] = c.ID
	outputMutex.Lock()
	defer outputMutex.Unlock()
	check(json.NewEncoder(os.Stdout).Encode(message))
}

func entryOf(entry *Entry) any {
	if entry == nil {
		return nil
	}
	return map[string]any{"hex": hexOf(*entry), "position": entry.Position}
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
