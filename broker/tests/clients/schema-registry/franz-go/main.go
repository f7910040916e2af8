// franz-go and its schema registry client. The argument is write or read.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

type note struct {
	Author string `avro:"author" json:"author"`
}

var (
	ctx     = context.Background()
	header  sr.ConfluentHeader
	schemas = map[string]sr.Schema{
		"avro": {Schema: `{"type": "record", "name": "test.Note",
			"fields": [{"name": "author", "type": {"type": "string"}}]}`},
		"json": {Type: sr.TypeJSON, Schema: `{"type": "object", "title": "Note",
			"properties": {"author": {"type": "string"}}}`},
	}
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func write(registry *sr.Client, kafka *kgo.Client, topic string) {
	registered := must(registry.CreateSchema(ctx, topic+"-value", schemas[topic]))
	payload := must(json.Marshal(note{"go"}))
	if registered.Type == sr.TypeAvro {
		payload = must(avro.Marshal(must(avro.Parse(registered.Schema.Schema)), note{"go"}))
	}
	value := append(must(header.AppendEncode(nil, registered.ID, nil)), payload...)
	check(kafka.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr())
}

func read(registry *sr.Client, kafka *kgo.Client, topic string) {
	kafka.AddConsumeTopics(topic)
	for range 3 {
		fetches := kafka.PollRecords(ctx, 1)
		check(fetches.Err())
		id, payload, err := header.DecodeID(fetches.Records()[0].Value)
		check(err)
		var decoded note
		if schema := must(registry.SchemaByID(ctx, id)); schema.Type == sr.TypeAvro {
			check(avro.Unmarshal(must(avro.Parse(schema.Schema)), payload, &decoded))
		} else {
			check(json.Unmarshal(payload, &decoded))
		}
		fmt.Printf("%s:%s\n", topic, decoded.Author)
	}
}

func main() {
	act := map[string]func(*sr.Client, *kgo.Client, string){"write": write, "read": read}[os.Args[1]]
	registry := must(sr.NewClient(sr.URLs(os.Getenv("RINGLANE_REGISTRY"))))
	for _, topic := range []string{"avro", "json"} {
		act(registry, must(kgo.NewClient(kgo.SeedBrokers(os.Getenv("RINGLANE_BOOTSTRAP")))), topic)
	}
}
