// Package cluster gets a test its own three nodes from ../../go_tests.py.
package cluster

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"strings"
)

// A Cluster lives as long as its connection.
type Cluster struct {
	conn    net.Conn
	answers *bufio.Reader
}

func New() (*Cluster, error) {
	conn, err := net.Dial("tcp", os.Getenv("CLUSTERS"))
	if err != nil {
		return nil, fmt.Errorf("no cluster: run this by a script of tests/clients: %w", err)
	}
	return &Cluster{conn, bufio.NewReader(conn)}, nil
}

// Do calls a method of the class Orders, and returns the endpoints of the nodes that run afterwards.
// The leader is the last one.
func (c *Cluster) Do(order ...any) ([]string, error) {
	fmt.Fprintln(c.conn, order...)
	answer, err := c.answers.ReadString('\n')
	if err != nil {
		return nil, fmt.Errorf("the cluster failed at %v: %w", order, err)
	}
	return strings.Fields(answer), nil
}

func (c *Cluster) Close() { c.conn.Close() }
