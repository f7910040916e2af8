#!/bin/bash
# pre-stop.sh SECONDS: delays a broker's shutdown while another is down or out of sync. A
# StatefulSet's rolling update ignores the disruption budget, and pods that it has yet to update.
while ((SECONDS < $1)); do
  # A broker that is not ready or has lost its quorum protects nothing by staying.
  for probe in ready health; do
    curl --fail --silent --max-time 5 "http://127.0.0.1:9404/$probe" || exit 0
  done
  ringlane cluster status --check --timeout 5 && exit 0
  sleep 2
done
