about: "thousands of online orders per second on a live dashboard"
live: true
