# What Prometheus needs for three nodes on this machine; elsewhere only the targets differ.
global:
  scrape_interval: 15s
rule_files:
  - prometheus-alerts.yaml
scrape_configs:
  - job_name: cairn
    authorization:
      credentials_file: cairn-token   # beside this file; `cairnd urls metrics-token` prints it
    static_configs:
      - targets: ["127.0.0.1:8379", "127.0.0.1:8380", "127.0.0.1:8381"]
