"""What any run needs: the approval of its plan, the lock, and its observers."""
