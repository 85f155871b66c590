package steadtest

import (
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/internal/core"
)

// Connection is a client of an entity.
type Connection struct {
	entity  *Entity
	index   int
	options []stead.CallOption
}

// Connect opens a connection with its first message. The result is that of the opening turn.
func (e *Entity) Connect(method string, first proto.Message, options ...stead.CallOption) (*Connection, *Result) {
	e.t.Helper()
	if !e.handler(method).StreamsIn {
		e.t.Fatalf("%s is no connection; call it with When", method)
	}
	connection := &Connection{e, len(e.clients.all), options}
	listed := core.Connection{ID: "connection-" + strconv.Itoa(connection.index+1), Method: method}
	e.clients.all = append(e.clients.all, client{Connection: listed, handle: connection, isOpen: true})
	return connection, connection.turn("opened", e.encode(method, first))
}

// ID returns the id that the entity sees.
func (c *Connection) ID() string { return c.state().ID }

// IsOpen reports whether neither side has ended the connection.
func (c *Connection) IsOpen() bool { return c.state().isOpen }

// Err returns the rejection that has ended the connection, or nil.
func (c *Connection) Err() error { return c.state().err }

// Send sends a further message.
func (c *Connection) Send(message proto.Message) *Result {
	c.entity.t.Helper()
	c.mustBeOpen()
	return c.turn("message", c.entity.encode(c.state().Method, message))
}

// Close ends the connection. The result is that of the closing turn.
func (c *Connection) Close() *Result {
	c.entity.t.Helper()
	c.mustBeOpen()
	c.state().isOpen = false
	return c.closingTurn()
}

// Take returns the messages that have arrived since the last Take or Receives.
func (c *Connection) Take() (messages []proto.Message) {
	for _, payload := range c.state().inbox {
		messages = append(messages, decode(c.entity.handler(c.state().Method).Out, payload))
	}
	c.state().inbox = nil
	return messages
}

// Receives asserts the result of Take.
func (c *Connection) Receives(want ...proto.Message) *Connection {
	c.entity.t.Helper()
	compareMessages(c.entity.t, "the messages of "+c.ID(), c.Take(), want)
	return c
}

func (c *Connection) state() *client { return &c.entity.clients.all[c.index] }

func (c *Connection) mustBeOpen() {
	c.entity.t.Helper()
	if !c.IsOpen() {
		c.entity.t.Fatalf("%s has ended, with the error %v", c.ID(), c.Err())
	}
}

func (c *Connection) closingTurn() *Result {
	c.entity.t.Helper()
	c.state().hadLastTurn = true
	return c.turn("closed", nil)
}

func (c *Connection) turn(reason string, payload []byte) *Result {
	c.entity.t.Helper()
	options := slices.Clone(c.options)
	if reason != "opened" {
		options = append(options, dropMetadata)
	}
	options = append(options,
		stead.WithMetadata(core.StreamTurn, reason),
		stead.WithMetadata(core.ConnectionID, c.ID()),
	)
	return c.entity.run(c.state().Method, payload, options, c)
}

// Only an opening has the call's metadata.
func dropMetadata(call *stead.Call) {
	for name := range call.Metadata {
		if !strings.HasPrefix(name, core.ClaimPrefix) && !strings.HasPrefix(name, core.SettingPrefix) {
			delete(call.Metadata, name)
		}
	}
}

// settleConnections keeps or drops a command's changes, and runs the closing turns that follow from them.
func (e *Entity) settleConnections(changed *connections, outcome core.Outcome) {
	e.t.Helper()
	wasOpen := changed.present != nil && changed.present.IsOpen()
	if outcome.Rejection == nil {
		e.clients.all = changed.all
	}
	if from := changed.present; from != nil && outcome.Rejection != nil {
		e.clients.Close(from.ID(), outcome.Rejection.Code, outcome.Rejection.Message)
	} else if from != nil {
		from.state().wasAccepted = true
		if outcome.Answer.Forward != nil {
			e.t.Fatal("a connection's handler cannot forward; use ctx.Effect")
		}
		if outcome.Answer.HasReply && wasOpen {
			from.state().inbox = append(from.state().inbox, outcome.Answer.Reply)
		}
	}
	for index := range e.clients.all {
		client := &e.clients.all[index]
		if outcome.Change.Deletes {
			e.clients.Close(client.ID, stead.NotFound, "the entity was deleted")
			client.hadLastTurn = true
		}
		if !client.isOpen && client.wasAccepted && !client.hadLastTurn {
			client.handle.closingTurn()
		}
	}
}

type client struct {
	core.Connection
	handle                           *Connection
	isOpen, wasAccepted, hadLastTurn bool
	inbox                            [][]byte
	err                              error
}

// connections implements core.Connections. A command works on a copy.
type connections struct {
	all     []client
	present *Connection
}

func (c *connections) ListOpen() (open []core.Connection) {
	for _, client := range c.all {
		if client.isOpen {
			open = append(open, client.Connection)
		}
	}
	return open
}

func (c *connections) Find(id string) (core.Connection, bool) {
	for _, client := range c.all {
		if client.ID == id && (client.isOpen || client.handle == c.present) {
			return client.Connection, true
		}
	}
	return core.Connection{}, false
}

func (c *connections) Send(id string, payload []byte) {
	c.change(id, func(client *client) { client.inbox = append(client.inbox, payload) })
}

func (c *connections) Broadcast(method string, payload []byte, except []string) {
	for _, connection := range c.ListOpen() {
		if connection.Method == method && !slices.Contains(except, connection.ID) {
			c.Send(connection.ID, payload)
		}
	}
}

func (c *connections) Attach(id string, attachment []byte) {
	c.change(id, func(client *client) { client.Attachment = attachment })
}

func (c *connections) Close(id string, code core.Code, reason string) {
	c.change(id, func(client *client) {
		client.isOpen = false
		if code != stead.OK {
			client.err = &stead.Rejection{Code: code, Message: reason}
		}
	})
}

func (c *connections) change(id string, change func(*client)) {
	for index := range c.all {
		if c.all[index].ID == id && c.all[index].isOpen {
			change(&c.all[index])
		}
	}
}
