package main

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// memberCall makes the call "ENDPOINT VERB [ID [URL]]". It returns the members in the answer, or
// the error. An error that the client does not know as etcd's begins with "rpc error".
func memberCall(line string) string {
	var endpoint, verb, url string
	var id uint64
	fmt.Sscan(line, &endpoint, &verb, &id, &url)
	client := connect([]string{endpoint})
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	switch verb {
	case "add":
		return describe(client.MemberAdd(ctx, []string{url}))
	case "learner":
		return describe(client.MemberAddAsLearner(ctx, []string{url}))
	case "update":
		return describe(client.MemberUpdate(ctx, id, []string{url}))
	case "promote":
		return describe(client.MemberPromote(ctx, id))
	case "remove":
		return describe(client.MemberRemove(ctx, id))
	case "lead":
		return describe(client.MoveLeader(ctx, id))
	}
	return describe(client.MemberList(ctx))
}

func describe(answer any, err error) string {
	if err != nil {
		return err.Error()
	}
	var list clientv3.MemberListResponse
	switch a := answer.(type) {
	case *clientv3.MemberAddResponse:
		list.Members = a.Members
	case *clientv3.MemberUpdateResponse:
		list.Members = a.Members
	case *clientv3.MemberPromoteResponse:
		list.Members = a.Members
	case *clientv3.MemberRemoveResponse:
		list.Members = a.Members
	case *clientv3.MemberListResponse:
		list.Members = a.Members
	}
	var words []string
	for _, m := range list.Members {
		word := fmt.Sprint(m.ID)
		if m.Name == "" {
			word += ":unstarted"
		}
		if m.IsLearner {
			word += ":learner"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}
