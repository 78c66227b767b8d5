about: "vehicle telemetry with malformed records, generated columns and a range join"
kinesis: true
records:
- topic: automotive-data
  count: 6000
  record: |
    {{$t := mod . 10}}{{if eq (mod . 1000) 500.0}}{"trip_id": "broken{{else if eq (mod . 1000) 800.0}}{}{{else if eq (mod . 1000) 900.0}}{"trip_id" = 1}{{else if eq (mod . 1000) 700.0}}{"trip_id": "x", "engineSpeed": "fast", "timestamp": 1714550400000}{{else}}{"trip_id": "00000000-0000-0000-0000-00000000000{{$t}}", "VIN": "WAUZZZ8K9BA00000{{$t}}", "brake": 0, "steeringWheelAngle": {{int -90 90}}, "torqueAtTransmission": {{int 0 300}}, "engineSpeed": {{int 700 6000}}, "vehicleSpeed": {{int 0 180}}, "acceleration": {{fixed 1 (div (int -30 30) 10)}}, "parkingBrakeStatus": false, "brakePedalStatus": {{chance 0.2}}, "transmissionGearPosition": "fourth", "gearLeverPosition": "drive", "odometer": {{add 1000 (div . 100)}}, "ignitionStatus": "run", "fuelLevel": 50, "fuelConsumedSinceRestart": {{fixed 3 (div . 1000)}}, "oilTemp": 90, "location": "{\"latitude\": {{fixed 1 (add 48 (div $t 10))}}, \"longitude\": 11.5}", "timestamp": {{millis "2024-05-01T08:00:00Z" (div . 50)}}, "notInTheSchema": 1}{{end}}
- file: fleet/bands.csv
  record: |
    name,low,high
    idle,0,1000
    normal,1000,4000
    high,4000,10000
