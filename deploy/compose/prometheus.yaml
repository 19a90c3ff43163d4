# For the profile `monitoring` of compose.yaml.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: cairn
    authorization:
      credentials_file: /run/cairn/token
    static_configs:
      - targets: ["172.30.67.11:8379", "172.30.67.12:8379", "172.30.67.13:8379"]
