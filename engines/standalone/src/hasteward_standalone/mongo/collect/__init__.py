"""MongoDB through mongodump and mongorestore alone: no shell or driver has to be beside the server."""
