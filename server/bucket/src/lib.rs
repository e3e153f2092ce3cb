//! Objects in an S3 bucket or a directory.
