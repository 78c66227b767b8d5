about: "ingest image labels and probabilities from delimited files in S3"
records:
- file: labels/one.csv
  count: 1000
  record: |
    {{pick "tabby, tabby cat" "golden retriever" "sports car, sport car" "coffee mug"}}: {{fixed 3 (div (int 0 1000) 1000)}}
- file: labels/two.csv
  count: 500
  record: |
    {{pick "tabby, tabby cat" "golden retriever"}}: {{fixed 3 (div (int 500 1000) 1000)}}
- file: labels/_three.csv
  record: "unfinished: "
